//! Validates the fields with which a service chooses among its sites: their limits, and which may be combined.

use std::collections::BTreeSet;

use portolan_dns::InvalidField;
use portolan_types::{Message, message};

use super::{Service, SiteOverride, Target};

/// The limit on a service's number of spare sites, of per-site overrides, and of ISP lines in one override.
const MAX_ENTRIES: usize = 512;

fn without_quorum() -> Message {
    message!(
        "line-survivor-mode-fixed-order-sites",
        "survivor mode has a fixed order of the sites with members, in which lines return \
                              by themselves"
    )
}
fn primary_serves() -> Message {
    message!(
        "line-primary-serves-all-lines-alone",
        "the primary serves all lines alone, and the spares follow in their order"
    )
}
fn masters_decide() -> Message {
    message!(
        "line-masters-decide-where-lines-when",
        "the masters decide where its lines are, and when they move"
    )
}

/// The pairs of service fields that exclude each other, each with the reason.
fn conflicts() -> [(&'static str, &'static str, Message); 14] {
    [
        ("follow", "follow_resource", masters_decide()),
        ("follow", "survivor", without_quorum()),
        ("follow", "fail_back", masters_decide()),
        ("follow", "fastest", masters_decide()),
        ("follow", "policy", masters_decide()),
        ("fail_back", "survivor", without_quorum()),
        ("last_resort", "survivor", without_quorum()),
        ("fastest", "survivor", without_quorum()),
        ("overrides", "primary", primary_serves()),
        ("spread", "primary", primary_serves()),
        ("fastest", "primary", primary_serves()),
        (
            "fastest",
            "spread",
            message!(
                "line-one-picks-site-other-answers",
                "one picks a site, and the other answers with all"
            ),
        ),
        (
            "fastest",
            "fail_back",
            message!(
                "line-latency-moves-lines-any-time",
                "latency moves lines at any time, slowed only by `hold_ms`"
            ),
        ),
        (
            "policy",
            "fastest",
            message!(
                "line-policy-gets-latencies-decides",
                "the policy gets the latencies, and decides"
            ),
        ),
    ]
}

impl Service {
    /// The names of the fields that the service sets to override the sites' own order, such as `primary` or `policy`.
    pub fn choice_fields(&self) -> impl Iterator<Item = &'static str> + use<> {
        let fields = [
            ("primary", self.primary.is_some()),
            ("spares", !self.spares.is_empty()),
            ("overrides", !self.overrides.is_empty()),
            ("fail_back", !self.fail_back.is_automatic()),
            ("last_resort", self.last_resort.is_some()),
            ("fastest", self.fastest.is_some()),
            ("policy", self.policy.is_some()),
            ("follow", self.follow.is_some()),
            ("follow_resource", self.follow_resource.is_some()),
        ];
        let fields = fields.into_iter();
        fields.filter_map(|(field, is_set)| is_set.then_some(field))
    }

    pub(super) fn check_choice(&self) -> Result<(), InvalidField> {
        if let (Target::Cluster(_), Some(field)) = (&self.target, self.choice_fields().next()) {
            let sentence = message!(
                "line-about-sites-target-cluster",
                "is about sites, and the target is a cluster; leave it out"
            );
            return Err(InvalidField::new(field, sentence));
        }
        let is_set = |field| match field {
            "survivor" => self.survivor.is_some(),
            "spread" => self.spread,
            _ => self.choice_fields().any(|it| it == field),
        };
        // Every service field that conflicts with `follow` also conflicts with `follow_resource`. So copy the conflicts
        // of `follow` for `follow_resource`.
        let of_resource =
            conflicts().into_iter().filter(|it| it.0 == "follow" && it.1 != "follow_resource");
        let mut conflicts =
            conflicts().into_iter().chain(of_resource.map(|it| ("follow_resource", it.1, it.2)));
        if let Some((field, other, why)) = conflicts.find(|it| is_set(it.0) && is_set(it.1)) {
            let sentence = message!(
                "line-not-go-leave-one-out",
                "does not go with `{other}`: {why}; leave one of them out"
            );
            return Err(InvalidField::new(field, sentence));
        }
        if self.primary.is_none() && !self.spares.is_empty() {
            return Err(InvalidField::new(
                "spares",
                message!("line-need-primary-name-one", "need a `primary`; name one"),
            ));
        }
        check_count("spares", self.spares.len())?;
        check_count("overrides", self.overrides.len())?;
        self.check_roles()?;
        for (code, fields) in &self.overrides {
            let at = format!("overrides.{code}");
            fields.check().map_err(|error| error.within(&at))?;
        }
        if let Some(policy) = &self.policy {
            check_count("policy.capacity", policy.capacity.len())?;
            policy.check()?;
        }
        if let Some(follow) = &self.follow {
            follow.check()?;
        }
        self.follow_resource
            .iter()
            .try_for_each(|it| crate::follow::check_name("follow_resource", it))?;
        self.fastest.map_or(Ok(()), |fastest| fastest.check())
    }

    /// Checks that no site has two roles in the service (such as primary and spare), and that the service runs at each
    /// site that has a role.
    fn check_roles(&self) -> Result<(), InvalidField> {
        let mut seen = BTreeSet::new();
        for (field, code) in self.named_sites().filter(|it| it.0 != "target.sites") {
            let sentence = if field != "policy.capacity" && !seen.insert(code) {
                message!(
                    "line-site-named-twice",
                    "the site {code} is named twice; a site has one role in a service"
                )
            } else if !self.is_in_target(code) && !self.is_last_resort(code) {
                message!(
                    "line-site-not-target-sites-add",
                    "the site {code} is not in `target.sites`; add it there"
                )
            } else {
                continue;
            };
            return Err(InvalidField::new(field, sentence));
        }
        Ok(())
    }
}

impl SiteOverride {
    fn check(&self) -> Result<(), InvalidField> {
        let lines = self.lines.as_deref().unwrap_or_default();
        check_count(".lines", lines.len())?;
        let mut seen = BTreeSet::new();
        for (index, own) in lines.iter().enumerate() {
            let at = format!(".lines[{index}]");
            let spelling = own.line.check_spelling();
            spelling.map_err(|sentence| InvalidField::new(&at, sentence))?;
            if !seen.insert(&own.line) {
                let sentence =
                    message!("line-is-listed", "the line {line} is listed twice", line = own.line);
                return Err(InvalidField::new(at, sentence));
            }
        }
        if self.weight == Some(0) {
            let sentence = message!(
                "line-serve-nobody",
                "is 0, which would serve nobody; give the site no `lines` instead"
            );
            return Err(InvalidField::new(".weight", sentence));
        }
        Ok(())
    }
}

fn check_count(at: &str, count: usize) -> Result<(), InvalidField> {
    let sentence =
        || message!("line-has-entries-most-is", "has {count} entries; the most is {MAX_ENTRIES}");
    match count > MAX_ENTRIES {
        true => Err(InvalidField::new(at, sentence())),
        false => Ok(()),
    }
}
