//! Tests on a running member of site evacuations, of DNS services that follow a cluster's masters, and of forecast
//! risks.

use std::sync::Arc;

use portolan_dns::ProviderError;
use portolan_dns::fixtures::key;
use portolan_lines::SiteState;
use portolan_site_model::Services::{Following, Independent};
use portolan_site_model::SiteChange::{Drain, Evacuation, Loss, Return};
use portolan_site_model::{
    DataForecast, DataSites, Dependency, Effort, MasterMove, Proof, QuorumForecast, Scenario,
    Traffic as _, TrafficForecast, Trial,
};
use portolan_types::TroubleKind;
use serde_json::{Value, json};

use super::rig::{Rig, eventually, scenario, whole_group};
use crate::traffic::layout::LayoutCache;

/// Three sites: `a` serves the line `default`, and `b` serves CT. Both are preferred to `c` as fallbacks.
fn sites() -> Vec<Value> {
    let site = |index: u8, code: &str, lines: &[&str]| {
        json!({
            "code": code, "lines": lines, "fallback": index, "addresses": {"ipv4": [format!("198.18.{index}.1")]},
            "check": {"type": "tcp", "port": 80, "interval_ms": 200, "down_after": 1, "up_after": 1, "stable_ms": 3_600_000},
        })
    };
    vec![site(0, "a", &["default"]), site(1, "b", &["CT"]), site(2, "c", &[])]
}

fn service(name: &str, mut fields: Value) -> Value {
    (fields["name"], fields["record"], fields["zone"]) =
        (json!(name), json!(name), json!("example.com"));
    fields
}

fn told(forecast: &TrafficForecast) -> Vec<String> {
    let lines = forecast
        .lines
        .iter()
        .map(|it| format!("{} {} to {}", it.services.join("+"), it.line, it.to.join("+")));
    let decided = forecast.evidence.decided.iter().filter_map(Dependency::risk);
    let risks = decided
        .filter(|it| it.kind != portolan_site_model::RiskKind::Unknown)
        .chain(forecast.risks.clone());
    lines.chain(risks.map(|it| format!("{} {}", it.kind, it.subject))).collect()
}

fn masters_at(site: &str) -> DataSites {
    [("shop/cart".to_owned(), [site.to_owned()].into())].into()
}

#[tokio::test]
async fn a_site_is_evacuated_goes_down_without_an_alarm_and_gets_its_lines_back() {
    let rig =
        Rig::start(sites(), vec![service("www", json!({"ttl": 5, "fail_back": "manual"}))]).await;
    let (traffic, catalogue) = (&rig.traffic, &rig.steering.catalogue);
    let measured = async || {
        Some(rig.forecast("a", Evacuation).await).filter(|it| it.lines[0].provider_ms.is_some())
    };
    let forecast = eventually("the provider's delay", measured).await;
    assert_eq!(told(&forecast), ["www default to b"]);
    assert_eq!(forecast.lines[0].ttl_ms, 60_000, "the provider's least");
    assert_eq!(rig.verify(&scenario("c", Evacuation), Independent).await, 0);

    let leave = Scenario { to: Some("C".to_owned()), ..scenario("A", Evacuation) };
    let unmoved = traffic.verify(&leave, Independent, false).await.unwrap_err();
    assert!(unmoved.to_string().contains("is still at A"), "{unmoved}");
    *rig.outside.stale.lock() = Some(rig.twin.all());
    rig.move_lines(&leave).await;
    rig.set_dead(&[]).await;
    let stale = traffic.verify(&leave, Independent, false).await.unwrap_err();
    assert!(
        stale.is_transient() && stale.to_string().contains("198.18.0.1 instead of 198.18.2.1"),
        "{stale}"
    );
    *rig.outside.stale.lock() = None;
    assert_eq!(rig.verify(&leave, Independent).await, 60);
    assert_eq!([rig.site_in("www A"), rig.site_in("www A CT")], ["c", "b"]);
    assert_eq!(
        traffic.differences(&forecast.lines).await.unwrap(),
        ["the line default of www is at c, and was expected at b"]
    );

    let view = catalogue.sites.get("a").await.unwrap();
    assert_eq!((view.state, view.evacuated), (SiteState::Draining, true));
    assert!(catalogue.sites.put("a", json!(view), None).await.unwrap().evacuated);
    let refusal = catalogue.sites.delete("a", None, true).await.unwrap_err();
    assert!(refusal.to_string().contains("is evacuated"), "{refusal}");
    assert!(!traffic.move_lines(&scenario("b", Drain)).await.unwrap_err().is_transient());

    rig.set_dead(&["a"]).await;
    let troubles = rig.steering.troubles().await.unwrap();
    assert!(troubles.iter().all(|it| it.kind != TroubleKind::SiteDown), "{troubles:?}");
    assert!(told(&rig.forecast("a", Return).await).contains(&"unfit www".to_owned()));
    rig.set_dead(&[]).await;
    assert_eq!(told(&rig.forecast("a", Return).await), ["www default to a"]);
    rig.move_lines(&scenario("a", Return)).await;
    assert_eq!(rig.verify(&scenario("a", Return), Independent).await, 60);
    assert_eq!(rig.site_in("www A"), "a");
}

#[tokio::test]
async fn a_follower_moves_with_its_masters_and_leaves_them_only_when_their_site_dies() {
    let follow = json!({"follow": {"namespace": "shop", "cluster": "cart"}});
    let rig = Rig::start(sites(), vec![service("www", follow)]).await;
    let (traffic, leave) = (&rig.traffic, scenario("a", Evacuation));
    let served = || [rig.site_in("www A"), rig.site_in("www A CT")];
    traffic.follow(&masters_at("A")).await.unwrap();
    rig.set_dead(&[]).await;
    assert_eq!(told(&rig.forecast("a", Drain).await), ["away-from-data www"]);
    rig.move_lines(&leave).await;
    assert_eq!((rig.verify(&leave, Independent).await, served()), (0, ["a", "a"]));
    assert!(traffic.verify(&leave, Following, false).await.is_err());
    traffic.follow(&masters_at("c")).await.unwrap();
    assert_eq!((rig.verify(&leave, Following).await, served()), (60, ["c", "c"]));
    assert_eq!(traffic.followers().await.unwrap()["shop/cart"].sites, ["c", "b"]);

    rig.set_dead(&["c"]).await;
    let followers = &traffic.followers().await.unwrap()["shop/cart"];
    assert_eq!(
        json!([served(), followers.sites, followers.down]),
        json!([["b", "b"], ["b"], ["c"]])
    );
    let view = rig.steering.catalogue.services.get("www").await.unwrap();
    assert!(view.away_from_data.unwrap().contains("are at c"));
    traffic.follow(&DataSites::new()).await.unwrap();
    assert!(rig.steering.store.snapshot().masters.is_empty());
}

#[tokio::test]
async fn a_forecast_knows_nodes_survivors_name_servers_and_credentials() {
    let mut sites = sites();
    (sites[0]["member"], sites[2]["member"]) = (json!(2), json!(1));
    let nodes = json!({"target": {"namespace": "shop", "cluster": "cart"}});
    let rig = Rig::start(
        sites,
        vec![
            service("db", nodes),
            service("www", json!({})),
            service("pay", json!({"survivor": {}})),
        ],
    )
    .await;
    let loss = async |quorum: &QuorumForecast, data: &DataForecast| {
        told(
            &rig.traffic
                .forecast(&scenario("a", Loss), quorum, data, Effort::Routine)
                .await
                .unwrap(),
        )
    };
    let mut data = DataForecast::default();
    assert_eq!(loss(&whole_group(), &data).await, ["pay+www default to b", "no-spare db"]);

    let alone = QuorumForecast { is_kept: false, lost: [2].into(), ..whole_group() };
    let with_servers = async || Some(loss(&alone, &data).await).filter(|it| it.len() > 3);
    assert_eq!(
        eventually("the servers are found", with_servers).await,
        ["pay default to c", "provider example.com", "quorum www", "quorum db"]
    );

    data.masters.push(MasterMove {
        cluster: "shop/cart".to_owned(),
        to: "198.18.1.9:6379".to_owned(),
        ..MasterMove::default()
    });
    assert_eq!(loss(&whole_group(), &data).await, ["db default to b", "pay+www default to b"]);

    let [binding, zone, name] = ["main", "example.com", "www.example.com"].map(str::to_owned);
    let trial = Trial::Provider { binding, revision: 0, zone, name };
    let tried = async || rig.traffic.try_out(&[&trial], Effort::Full).await[0].state;
    let before = rig.twin.all();
    assert_eq!((tried().await, rig.twin.all()), (Proof::Proven, before));
    rig.twin.set_outage(ProviderError::Auth("expired".into()));
    assert_eq!(tried().await, Proof::Failed);
    assert_eq!(told(&rig.forecast("b", Loss).await)[0], "pay+www CT to a");
    rig.twin.set_caps(|caps| caps.features.lines = false);
    assert!(told(&rig.forecast("b", Loss).await).is_empty());
}

#[tokio::test]
async fn a_line_moved_before_the_plan_is_still_verified_at_the_provider() {
    let rig = Rig::start(sites(), vec![service("www", json!({}))]).await;
    rig.twin.refuse_set(&key("www A"), ProviderError::Transient("busy".into()));
    let catalogue = &rig.steering.catalogue;
    catalogue.services.patch("www", json!({"primary": "b"}), None).await.unwrap();
    let leave = scenario("a", Drain);
    rig.move_lines(&leave).await;
    let error = rig.traffic.verify(&leave, Independent, true).await.unwrap_err();
    assert!(error.to_string().contains("www.example.com"), "{error}");
}

#[tokio::test]
async fn without_verification_the_provider_must_show_the_move() {
    let rig = Rig::start(sites(), vec![service("www", json!({}))]).await;
    let binding = json!({"plugin": "twin", "zones": ["example.com"], "verify": {"enabled": false}});
    rig.steering.catalogue.bindings.put("main", binding, None, false).await.unwrap();
    *rig.outside.stale.lock() = Some(rig.twin.all());
    rig.twin.refuse_set(&key("www A"), ProviderError::Transient("busy".into()));
    let leave = scenario("a", Drain);
    rig.move_lines(&leave).await;
    let error = rig.traffic.verify(&leave, Independent, true).await.unwrap_err();
    assert!(error.to_string().contains("does not have www.example.com"), "{error}");
    rig.twin.heal();
    assert_eq!((rig.verify(&leave, Independent).await, rig.site_in("www A")), (60, "b"));
}

#[tokio::test]
async fn the_loss_of_one_of_many_sites_is_forecast_from_an_excerpt_as_from_the_whole() {
    let site = |code: String, address: String| json!({"code": code, "lines": ["default"], "addresses": {"ipv4": [address]}});
    // The spare of s1 is at the address of its primary, and the primaries of s2 and s3 share an address.
    let sites = (0..24).flat_map(|number: u8| {
        let (primary, spare) = (if number == 3 { 2 } else { number }, u8::from(number != 1));
        [
            site(format!("a{number}"), format!("198.18.0.{}", primary + 1)),
            site(format!("b{number}"), format!("198.18.{spare}.{}", number + 1)),
        ]
    });
    let services = (0..24).map(|number| {
        let check = (number != 4).then(|| json!({"type": "tcp", "port": 80}));
        let (primary, spare) = (format!("a{number}"), format!("b{number}"));
        let fields = json!({"types": ["A"], "primary": primary, "spares": [spare], "check": check});
        service(&format!("s{number}"), fields)
    });
    let rig = Rig::start(sites.collect(), services.collect()).await;
    let snapshot = rig.steering.store.current_snapshot().await.unwrap();
    // A forecast in which a member is lost always uses the whole snapshot. This member has no vote.
    let with_learner = QuorumForecast { lost: [9].into(), ..whole_group() };
    for (code, expected) in [
        ("a0", &["s0 default to b0"][..]),
        ("b0", &[]),
        ("a1", &["no-spare s1"]),
        ("a2", &["s2 default to b2", "s3 default to b3"]),
        ("a4", &["undetected s4"]),
    ] {
        assert!(snapshot.excerpt_around(snapshot.site(code).unwrap()).is_some());
        let (loss, data) = (scenario(code, Loss), DataForecast::default());
        let whole = rig.traffic.forecast(&loss, &with_learner, &data, Effort::Full).await;
        assert_eq!(told(&whole.unwrap()), expected, "{code}");
        assert_eq!(told(&rig.forecast(code, Loss).await), expected, "{code}");
    }
}

#[tokio::test]
async fn the_layout_is_kept_until_a_site_or_a_members_address_changes() {
    let rig = Rig::start(sites(), vec![service("www", json!({}))]).await;
    let cache = LayoutCache::default();
    let layout = async |address: &str| {
        let snapshot = rig.steering.store.current_snapshot().await.unwrap();
        cache.of(&snapshot, [(1, address.to_owned())].into())
    };
    let member_at = |site: &str| [(site.to_owned(), [1].into())].into();
    let first = layout("198.18.0.1:8420").await;
    assert_eq!(first.members, member_at("a"));
    rig.set_dead(&["a"]).await;
    assert!(Arc::ptr_eq(&first, &layout("198.18.0.1:8420").await), "health is no part of it");
    assert_eq!(layout("198.18.1.1:8420").await.members, member_at("b"));

    let mut changed = sites().remove(2);
    (changed["member"], changed["addresses"]) = (json!(1), json!({"ipv4": ["198.18.2.9"]}));
    rig.steering.catalogue.sites.put("c", changed, None).await.unwrap();
    let last = layout("198.18.1.1:8420").await;
    assert_eq!(last.members, member_at("c"), "the site that names a member has it");
    assert_eq!(["198.18.2.1", "198.18.2.9"].map(|it| last.book.site_of(it)), [None, Some("c")]);
}
