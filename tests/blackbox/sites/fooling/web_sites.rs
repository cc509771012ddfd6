//! Tries to fool the forecast with web sites. The oracle is `curl` behind an Unbound that begins at the zone's parent and does
//! not ask the east.
//!
//! A seed chooses a healthy but unusual shop, perhaps a setting of the spare, and the delegation. If visitors would not be
//! served, the east must not be called safe. If they would, the remedy of any warning must end it for good.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use portolan_tests::Site::{East, West};
use portolan_tests::{Network, Resolver, Rng, Setup, TwoSites, eventually, resolve};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::super::web::{STORE, Setting, Style, WebServers};
use super::super::{CONFIG, WWW, ZONE, items};
use super::{pick, seeds};
use crate::site_resources::portolan;

const SHORT_RUNS: u64 = 12;
/// The hosts of the zone's parent and of the visitors' resolver. The latter is no name server of the zone.
const REGISTRY: u8 = 3;
const RESOLVER: u8 = 4;
/// How long a visitor waits for the resolver.
const PATIENCE: Duration = Duration::from_secs(6);

struct Shop {
    sites: TwoSites,
    web: WebServers,
    /// The hosts to which the zone is delegated, with the parent and the resolver.
    delegation: Option<(&'static [u8], [Resolver; 2])>,
    network: Arc<Network>,
}

impl Shop {
    async fn open() -> Self {
        let network = Arc::new(Network::new(5));
        let config = format!(
            "{CONFIG}\n[dns]\nlisten = \"0.0.0.0:53\"\n[verify]\nresolvers = [\"{}:53\"]",
            network.address(REGISTRY)
        );
        let setup = Setup { config, network: Some(Arc::clone(&network)), ..Setup::default() };
        let sites = TwoSites::start(setup).await;
        sites.bind_local(ZONE).await;
        let mut shop =
            Self { sites, web: WebServers::start(&network).await, delegation: None, network };
        shop.delegate_to(&[0, 1]).await;
        let [east, west] = [East, West].map(|it| shop.sites.address(it));
        for line in [
            format!("dns failover {WWW} {east} {west} --ttl 1 --check-tcp 443"),
            format!("dns record set {ZONE} store CNAME {WWW}."),
        ] {
            portolan(&shop.sites, &line).await.done();
        }
        shop.sites.can_lose(East).await;
        shop
    }

    async fn delegate_to(&mut self, hosts: &'static [u8]) {
        if self.delegation.take_if(|it| it.0 != hosts).is_some() || self.delegation.is_none() {
            let servers: Vec<Ipv4Addr> = hosts.iter().map(|it| self.network.address(*it)).collect();
            let registry = Resolver::registry(&self.network, REGISTRY, ZONE, &servers);
            eventually("the parent answers", async || resolve(registry.address, "ns.test").await)
                .await;
            let resolver = Resolver::without(
                &self.network,
                RESOLVER,
                registry.address,
                self.sites.address(East),
            );
            eventually("the resolver answers", async || resolve(resolver.address, "ns.test").await)
                .await;
            self.delegation = Some((hosts, [registry, resolver]));
        }
    }

    /// What visitors would get once the names lead to the west.
    async fn serves_without_the_east(&self) -> Result<(), String> {
        let resolver = self.delegation.as_ref().unwrap().1[1].address;
        for name in [WWW, STORE] {
            let mut last = format!("{name} gets no answer");
            let resolved = async {
                while let Err(reason) = resolve(resolver, name).await {
                    last = reason;
                    sleep(Duration::from_millis(100)).await;
                }
            };
            timeout(PATIENCE, resolved).await.map_err(|_| last)?;
            self.web.serves_at(West, &format!("http://{name}/")).await?;
        }
        Ok(())
    }

    async fn risks(&self) -> Vec<String> {
        let forecast = self.sites.get("sites/east/check").await;
        items(&forecast["risks"]).map(|it| it["message"].as_str().unwrap().to_owned()).collect()
    }

    /// Runs the remedy of each warning. Fails if one has none, or if a warning comes back.
    async fn accept(&self, risks: &[String]) -> Result<(), String> {
        for risk in risks {
            let (_, remedy) = risk
                .split_once("`portolan ")
                .ok_or(format!("a false alarm without a remedy: {risk}"))?;
            portolan(&self.sites, remedy.split('`').next().unwrap()).await.done();
        }
        for _ in 0..3 {
            if let Some(risk) = self.risks().await.first() {
                return Err(format!("a false alarm is back: {risk}"));
            }
        }
        let (client, nothing) = (self.sites.portolan.client(), json!({"accepted_differences": []}));
        assert_eq!(client.send_json("PATCH", "/api/v1/dns/sites/west", &nothing).await.status, 200);
        Ok(())
    }

    async fn set_up(&mut self, style: Style, setting: Option<Setting>) {
        self.web.set_up(East, style, None).await;
        self.web.set_up(West, style, setting).await;
    }

    async fn spare_says(&self, state: &str, words: &str) -> Value {
        let is_it = |it: &Value| it["state"] == state && it["message"].to_string().contains(words);
        self.sites
            .until(words, "sites/east/check", |it| items(&it["dependencies"]).any(is_it))
            .await
    }
}

#[tokio::test]
async fn a_site_that_is_called_safe_serves_visitors_elsewhere() {
    let (mut shop, mut failures, mut tally) = (Shop::open().await, vec![], [0; 3]);
    for seed in seeds(SHORT_RUNS) {
        let rng = &mut Rng::new(seed);
        let style = *pick(rng, &Style::ALL);
        let setting = (rng.below(4) > 0).then(|| *pick(rng, &Setting::ALL));
        let unusual: [&[u8]; 4] = [&[0], &[0, RESOLVER], &[1], &[0, 2]];
        let hosts = if rng.below(8) == 0 { *pick(rng, &unusual) } else { &[0, 1] };
        shop.set_up(style, setting).await;
        shop.delegate_to(hosts).await;
        let (served, risks) = tokio::join!(shop.serves_without_the_east(), shop.risks());
        let outcome = match (served, risks.first()) {
            (Ok(()), None) => Ok(0),
            (Err(_), Some(_)) => Ok(1),
            (Err(reason), None) => Err(format!("called safe, but {reason}")),
            (Ok(()), Some(risk)) if setting.is_none() => Err(format!("a false alarm: {risk}")),
            (Ok(()), Some(_)) => shop.accept(&risks).await.map(|()| 2),
        };
        match outcome {
            Ok(kind) => tally[kind] += 1,
            Err(reason) => {
                failures.push(format!("seed {seed}: {style:?}, {setting:?}, {hosts:?}: {reason}"))
            }
        }
    }
    eprintln!("safe, warned, accepted: {tally:?}");
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[tokio::test]
async fn the_forecast_goes_the_whole_way_of_a_visitor() {
    let mut shop = Shop::open().await;
    let to_store = Style::behind("return 302 https://store.shop.test/home;");
    for (style, setting, words) in [
        (Style::PLAIN, Setting::WithoutAlias, "another name (for store.shop.test:443)"),
        (to_store, Setting::WithoutAlias, "another name (for www.shop.test:443)"),
        (Style::RANDOM_LOGIN, Setting::BAD_GATEWAY, "status 502"),
        (Style::RANDOM_LOGIN, Setting::ENDLESS, "redirects without end"),
        (Style::PLAIN, Setting::TRICKLING, "does not send its page to the end"),
    ] {
        shop.set_up(style, Some(setting)).await;
        shop.spare_says("failed", words).await;
    }
    let slow = Style::behind(
        "limit_rate 400k; sub_filter Shop \"Shop $request_id\"; rewrite ^ /long.html break; root .;",
    );
    for style in [Style::RANDOM_LOGIN, Style::CHANGING_TITLE, slow] {
        shop.set_up(style, None).await;
        assert_eq!(shop.risks().await, [""; 0], "{style:?}");
    }
    shop.set_up(Style::CHANGING_TITLE, Some(Setting::MAINTENANCE)).await;
    shop.spare_says("unproven", "`Back soon`, and the active server `Shop offer *`").await;

    shop.set_up(Style::behind("return 302 https://login.other.test/;"), None).await;
    let forecast = shop.sites.can_lose(East).await;
    assert!(
        forecast["unknowable"].to_string().contains("a redirect to login.other.test"),
        "{forecast}"
    );

    shop.set_up(Style::PLAIN, None).await;
    shop.serves_without_the_east().await.unwrap();
    for (hosts, state, words) in [
        (&[0, RESOLVER][..], "unproven", "which does not answer the leader"),
        (&[0], "failed", "delegated only to name servers at east"),
    ] {
        shop.delegate_to(hosts).await;
        shop.spare_says(state, words).await;
    }
    shop.serves_without_the_east().await.unwrap_err();
}
