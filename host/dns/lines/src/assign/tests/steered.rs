//! Tests of how a policy plugin's advice is applied.

use super::*;

/// A test fixture: a service with a policy, on the line CT. Site sh lists the line, and hk and then bj are its
/// fallbacks.
struct Shop {
    service: Service,
    sites: Vec<Site>,
    health: FixedHealth,
    owners: Owners,
    advice: Advice,
    now_ms: u64,
}

const HOLD_MS: u64 = 60_000;

fn ct() -> LineCode {
    LineCode::parse("CT").unwrap()
}

impl Shop {
    fn new(mut fields: Value) -> Self {
        fields["policy"] = json!({"plugin": "p"});
        let mut shop = Self {
            service: service(fields),
            sites: sites(),
            health: FixedHealth(BTreeMap::new()),
            owners: Owners::default(),
            advice: Advice::Pending,
            now_ms: 1,
        };
        assert_eq!(shop.decide(), "sh: first served", "no line waits for a policy");
        shop
    }

    fn offer(&self) -> Offer {
        let mut all = offers(&self.service, &self.sites, &self.health, &self.owners, self.now_ms);
        all.remove(&ct()).unwrap()
    }

    fn advise(&mut self, chosen: Value) -> String {
        let proposed = self.offer().resolve(&serde_json::from_value(chosen).unwrap(), "full");
        self.advice = Advice::Given([(ct(), proposed)].into());
        self.decide()
    }

    fn set(&mut self, site: &'static str, health: Health) -> String {
        self.health.0.insert(site, health);
        self.decide()
    }

    fn after_the_hold(&mut self) -> String {
        self.now_ms += HOLD_MS;
        self.decide()
    }

    /// Assigns the line, and returns its sites, their weights and the reason as text. Asserts that a second decision
    /// changes nothing.
    fn decide(&mut self) -> String {
        let (health, advice) = (&self.health, &self.advice);
        let decide =
            |before| assign_with(&self.service, &self.sites, health, before, advice, self.now_ms);
        let after = decide(&self.owners);
        assert_eq!(decide(&after), after);
        self.owners = after;
        let it = self.owners.of(&ct(), Family::Ipv4).unwrap();
        let weights = it.policy_weights().map(|it| format!(" {}", json!(it)));
        format!(
            "{}{}: {}",
            owner(&self.owners, "CT").join("+"),
            weights.unwrap_or_default(),
            it.why
        )
    }
}

#[test]
fn a_policy_moves_a_line_once_in_its_hold_time() {
    let mut shop = Shop::new(json!({}));
    assert_eq!(shop.advise(json!({"sh": 1})), "sh: first served");
    assert_eq!(shop.advise(json!({"bj": 1})), "bj: the policy p: full");
    assert!(shop.offer().is_pinned);
    shop.now_ms += HOLD_MS - 1;
    assert_eq!(shop.advise(json!({"hk": 1})), "bj: the policy p: full");
    shop.now_ms += 1;
    assert_eq!(shop.decide(), "hk: the policy p: full");
}

#[test]
fn a_failover_waits_neither_for_the_policy_nor_for_its_hold_time() {
    let mut shop = Shop::new(json!({}));
    shop.advise(json!({"bj": 1}));
    assert_eq!(shop.set("bj", Health::Down), "sh: bj is down");
    assert_eq!(shop.after_the_hold(), "sh: bj is down", "the advice is for older health");
    assert_eq!(shop.set("bj", Health::Returning { at_ms: 9 }), "sh: bj is down");
    assert_eq!(shop.set("bj", Health::Up), "bj: the policy p: full");
    shop.sites[0].intent = Intent::Draining;
    assert_eq!(shop.decide(), "sh: bj is draining");
    let offered = shop.offer().candidates.into_iter().map(|it| it.code.to_string());
    assert_eq!(Vec::from_iter(offered), ["sh", "hk"]);
    assert_eq!(
        shop.advise(json!({"hk": 1})),
        "hk: the policy p: full",
        "it corrects a failover at once"
    );
}

#[test]
fn pending_advice_keeps_lines_and_a_failed_policy_restores_the_built_in_rule() {
    let mut shop = Shop::new(json!({}));
    shop.advise(json!({"bj": 1}));
    shop.advice = Advice::Failed;
    assert_eq!(
        shop.decide(),
        "bj: the policy p: full",
        "a policy that fails now and then must not flap"
    );
    shop.advice = Advice::Pending;
    assert_eq!(shop.after_the_hold(), "bj: the policy p: full");
    shop.advice = Advice::Failed;
    assert_eq!(shop.decide(), "sh: the built-in rule decides again");
    shop.advise(json!({"bj": 1}));
    shop.service.policy = None;
    assert_eq!(shop.decide(), "sh: the built-in rule decides again");
}

#[test]
fn weights_are_damped_and_a_dead_site_leaves_them() {
    let mut shop = Shop::new(json!({"spread": true}));
    let shared = r#"sh+hk+bj {"bj":10,"hk":20,"sh":70}: the policy p: full"#;
    assert_eq!(shop.advise(json!({"sh": 70, "hk": 20, "bj": 10})), shared);
    assert_eq!(shop.advise(json!({"sh": 60, "hk": 30, "bj": 10})), shared);
    assert_eq!(shop.set("hk", Health::Down), r#"sh+bj {"bj":10,"sh":60}: hk is down"#);
    shop.service.spread = false;
    assert!(shop.decide().starts_with("sh: "));
}

#[test]
fn a_family_that_the_chosen_site_lacks_follows_the_rule() {
    let mut shop = Shop::new(json!({"types": ["A", "AAAA"]}));
    for (index, address) in [(1, "2001:db8::2"), (2, "2001:db8::3")] {
        let addresses = serde_json::from_value(json!([address])).unwrap();
        shop.sites[index].addresses.insert(Family::Ipv6, addresses);
    }
    let ipv6 = |shop: &Shop| shop.owners.of(&ct(), Family::Ipv6).unwrap().sites[0].to_string();
    shop.decide();
    shop.advise(json!({"hk": 1}));
    assert_eq!(ipv6(&shop), "hk");
    shop.after_the_hold();
    assert_eq!(shop.advise(json!({"bj": 1})), "bj: the policy p: full");
    assert_eq!(ipv6(&shop), "sh");
}
