//! Conformance checks of names, record types and contents of every kind.

use super::{Broken, Checked, Place, Report, Suite, broken, change, did, ensure, shown};
use crate::{DomainName, Outcome, ProviderError, RecordSet, ZoneName};

/// A sample content for each record type except A, in canonical form.
const OF_TYPES: &[(&str, &str)] = &[
    ("AAAA", "2001:db8::1"),
    ("AFSDB", "1 afs.example.net"),
    ("ALIAS", "target.example.net"),
    ("CAA", "0 issue \"ca.example\""),
    ("CERT", "1 0 0 Zm9v"),
    ("CNAME", "target.example.net"),
    ("DHCID", "AAIBY2/AuCccgoJbsaxcQc9TUapptP69lOjxfNuVAA2kjEA="),
    ("DNAME", "target.example.net"),
    ("EUI48", "00-00-5e-00-53-2a"),
    ("HINFO", "\"PC\" \"Linux 6\""),
    ("HTTPS", "1 . alpn=h2,h3 port=8443 ipv4hint=192.0.2.1"),
    ("KX", "10 kx.example.net"),
    ("LOC", "42 21 54.000 N 71 6 18.500 W -24.00m 30.00m 10000.00m 10.00m"),
    ("MX", "10 mail.example.net"),
    ("NAPTR", r#"100 10 "u" "E2U+sip" "!^(.*)$!sip:\\1@example.net!" ."#),
    ("NS", "ns1.example.net"),
    ("OPENPGPKEY", "Zm9vYmFy"),
    ("PTR", "host.example.net"),
    ("RP", "admin.example.net text.example.net"),
    ("SMIMEA", "3 1 1 ababababababababababababababababababababababababababababababab01"),
    ("SPF", "\"v=spf1 -all\""),
    ("SRV", "1 2 443 host.example.net"),
    ("SSHFP", "4 1 abababababababababababababababababababab"),
    ("SVCB", "0 svc.example.net"),
    ("SVCB", "2 svc.example.net alpn=dot port=853"),
    ("TLSA", "3 1 1 ababababababababababababababababababababababababababababababab01"),
    ("TYPE65400", r"\# 3 0a00ff"),
    ("URI", "10 1 \"https://www.example.net/path\""),
];
/// A DS record, with which the parent zone vouches for a delegation.
const DS: (&str, &str) =
    ("DS", "60485 8 2 ababababababababababababababababababababababababababababababab01");
/// A zone name that belongs to no account, for testing how a provider handles an unknown zone.
const NO_ZONE: &str = "not-of-this-account.test";

/// TXT values that must read back unchanged, or be refused before they are written.
fn texts() -> Vec<String> {
    let long = "0123456789".repeat(30);
    let (first, rest) = long.split_at(255);
    vec![
        r#""v=spf1 include:a.example -all""#.to_owned(),
        r#""semicolons; and, commas""#.to_owned(),
        r#""a \"quotation\" and a \\ backslash""#.to_owned(),
        r#""\195\169\228\184\173""#.to_owned(),
        r#"" spaces at both ends ""#.to_owned(),
        r#""two" "strings""#.to_owned(),
        format!("\"{first}\" \"{rest}\""),
    ]
}

/// Whether the suite writes this value somewhere.
pub(super) fn is_sample(content: &str) -> bool {
    const OTHERS: [&str; 4] = ["not an address", "\"one two\"", "\"a\"", "\"suite\""];
    let typed = OF_TYPES.iter().chain([&DS]).map(|it| it.1);
    let is_address = matches!(content.strip_prefix("192.0.2."), Some("1" | "2" | "3" | "4" | "9"));
    is_address
        || typed.chain(OTHERS).any(|it| it == content)
        || texts().iter().any(|it| it == content)
}

const STEP: &str = "holds contents as they are";

impl Suite<'_> {
    /// Creates a record with this type and value, and checks that the provider returns the same value. Passes without a
    /// test if the provider does not support the type.
    async fn holds(&self, (rtype, content): (&str, &str)) -> Checked {
        // Test an ALIAS at the zone's apex, where it is needed: the apex has other records, so a CNAME cannot be used
        // there.
        let name = if rtype == "ALIAS" { "@" } else { "suite-type" };
        let set = self.set(name, rtype, &[content])?;
        if !self.caps.holds(&set.key.rtype) || name == "@" && self.place == Place::Subtree {
            return Ok(());
        }
        let read = self.create(STEP, &set).await?;
        let found = &read.data.values[0].content;
        ensure(STEP, found == content, || format!("the {rtype} `{content}` reads as `{found}`"))?;
        self.clear(STEP, &set.key).await
    }

    pub(super) async fn holds_contents_as_they_are(&self, report: &mut Report) -> Checked {
        for row in OF_TYPES {
            self.holds(*row).await?;
        }
        if self.has(DS.0) && self.has("NS") {
            let delegation = self.set("suite-type", "NS", &["ns1.example.net"])?;
            self.create(STEP, &delegation).await?;
            self.holds(DS).await?;
            self.clear(STEP, &delegation.key).await?;
        }
        for text in texts() {
            let set = self.set("suite-text", "TXT", &[&text])?;
            let answers = self.try_normal(STEP, std::slice::from_ref(&set)).await?;
            if let [Err(ProviderError::Unsupported(_) | ProviderError::Invalid(_))] =
                answers.as_slice()
            {
                report.refused.push(format!("TXT {text}"));
                continue;
            }
            self.create(STEP, &set).await?;
            self.clear(STEP, &set.key).await?;
        }
        Ok(())
    }

    pub(super) async fn knows_all_kinds_of_names(&self) -> Checked {
        const STEP: &str = "knows all kinds of names";
        let names = [
            ("*.suite-wild", "A", "192.0.2.1"),
            ("suite-deep.a.b.c", "A", "192.0.2.1"),
            // `中文` in A-label form.
            ("suite-xn.xn--fiq228c", "A", "192.0.2.1"),
            ("_suite-service._tcp", "TXT", "\"a\""),
            ("@", "TXT", "\"suite\""),
        ];
        for (name, rtype, content) in names {
            let set = self.set(name, rtype, &[content])?;
            let read = self.create(STEP, &set).await?;
            let all = self.observe(STEP).await?;
            let listed = all.sets.get(&set.key);
            ensure(STEP, listed.is_some_and(|it| it.data == read.data), || {
                format!(
                    "{} reads as {} by its name, and the whole zone lists {}.",
                    set.key,
                    read.data,
                    shown(listed)
                )
            })?;
            self.clear(STEP, &set.key).await?;
        }
        Ok(())
    }

    pub(super) async fn lets_no_cname_stand_beside_others(&self) -> Checked {
        const STEP: &str = "lets no CNAME stand beside others";
        if !self.has("CNAME") {
            return Ok(());
        }
        let address = self.a("suite-alias", &["192.0.2.1"])?;
        let alias = self.set("suite-alias", "CNAME", &["target.example.net"])?;
        let address = self.create(STEP, &address).await?;
        let desired = self.normal(STEP, &alias).await?;
        let clash = self.change(STEP, None, Some(&desired)).await?;
        ensure(STEP, matches!(clash, Err(ProviderError::Conflict(_))), || match clash {
            Ok(Outcome::Applied) => {
                "The provider accepted a CNAME beside an address. It must report a conflict."
                    .to_owned()
            }
            _ => format!(
                "Given a CNAME beside an address, the provider {}. It must report a conflict.",
                did(&clash)
            ),
        })?;
        let address = self.stands(STEP, &address).await?;

        // Replace the address with the CNAME, and then the CNAME with the address.
        self.swap(STEP, &address, &desired).await?;
        let alias = self.stands(STEP, &desired).await?;
        let again = RecordSet::desired(address.key.clone(), address.data.clone());
        self.swap(STEP, &alias, &again).await?;
        let address = self.stands(STEP, &address).await?;
        self.clear(STEP, &address.key).await
    }

    async fn swap(&self, step: &'static str, old: &RecordSet, new: &RecordSet) -> Checked {
        self.all_applied(step, &[change(Some(old), None), change(None, Some(new))]).await?;
        let left = self.read(step, &old.key).await?;
        ensure(step, left.is_none(), || format!("{} is still there beside {}.", old.key, new.key))
    }

    pub(super) async fn says_what_is_not_there(&self) -> Checked {
        const STEP: &str = "says what is not there";
        // This step checks that a nonexistent zone is reported as not found. Skip it for the embedded DNS server, which
        // creates a zone when it is first read. Also skip it if the test suite may use only a subtree of a zone.
        if !self.provider.is_remote() || self.place == Place::Subtree {
            return Ok(());
        }
        let zone = ZoneName::parse(NO_ZONE).map_err(|error| broken(STEP, error))?;
        let is_told = |error: &ProviderError| {
            matches!(error, ProviderError::NotFound(_) | ProviderError::Auth(_))
        };
        let told = |what: &str, error: Option<ProviderError>| -> Result<(), Broken> {
            ensure(STEP, error.as_ref().is_some_and(is_told), || {
                let answer = error.map_or(Ok(Outcome::Applied), Err);
                format!(
                    "Given {what} a zone that does not exist, the provider {}. It must report `not-found`.",
                    did(&answer)
                )
            })
        };
        let read = self.provider.read(&zone, None, None).await;
        told("a read of", read.err())?;
        let mut set = self.a("suite-a", &["192.0.2.1"])?;
        set.key.name = DomainName::in_zone("www", &zone).map_err(|error| broken(STEP, error))?;
        let changes = [change(None, Some(&set))];
        let applied = self.provider.apply(&zone, &changes).await;
        let error = match applied {
            Ok(results) => results.into_iter().find_map(Result::err),
            Err(error) => Some(error),
        };
        told("a change in", error)
    }
}
