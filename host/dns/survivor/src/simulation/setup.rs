//! The setup of a run: sites, lines and durations.

use std::sync::Arc;
use std::time::Duration;

use portolan_dns::{Family, LineCode, ZoneName};
use portolan_seal::ClusterKey;
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;

use crate::{LineKey, LineRule, ProtocolPlan, SiteName, Timing};

pub(crate) const INTERVAL: u64 = 30_000;

/// The parameters that stay fixed during a simulation run.
#[derive(Debug, Clone)]
pub(crate) struct Setup {
    pub(crate) sites: Vec<SiteName>,
    /// The failover rule of each DNS line, sorted by key as in `ProtocolPlan`.
    pub(crate) lines: Vec<LineRule>,
    /// For each DNS line, the indexes of its regular site and then of the sites that can take it over.
    pub(crate) orders: Vec<Vec<usize>>,
    pub(crate) flight: u64,
    pub(crate) settle: u64,
    pub(crate) quorum_delay: u64,
    pub(crate) key: ClusterKey,
    /// Whether the provider has compare-and-set: it changes a record only if the record has the expected value.
    pub(crate) compares: bool,
}

impl Setup {
    pub(crate) fn of_two() -> Self {
        let sites = vec![site("bj"), site("sh")];
        let orders = vec![vec![0, 1], vec![1, 0]];
        let mut setup = Self {
            sites,
            lines: vec![],
            orders,
            flight: INTERVAL / 8,
            settle: INTERVAL / 8,
            quorum_delay: INTERVAL,
            key: ClusterKey::from_bytes(&[7; 32]).unwrap(),
            compares: false,
        };
        setup.make_lines(&["CT", "CU"]);
        setup
    }

    fn make_lines(&mut self, lines: &[&str]) {
        let rules = lines.iter().zip(&self.orders);
        let rules = rules.map(|(line, order)| rule(line, &self.sites, order));
        self.lines = rules.collect();
    }

    pub(crate) fn drawn(random: &mut StdRng) -> Self {
        let mut setup = Self::of_two();
        if random.random_bool(0.4) {
            setup.sites.push(site("gz"));
            let mut orders = vec![];
            for _ in 0..3 {
                let mut order = vec![0, 1, 2];
                order.shuffle(random);
                orders.push(order);
            }
            setup.orders = orders;
            setup.make_lines(&["CMCC", "CT", "CU"]);
        }
        setup.flight = INTERVAL / random.random_range(8..60);
        setup.settle = INTERVAL / 4 * random.random_range(0..=4) / 4;
        setup.quorum_delay = INTERVAL / 2 * random.random_range(0..6);
        setup.compares = random.random();
        setup
    }

    pub(crate) fn homes(&self) -> impl Iterator<Item = usize> {
        self.orders.iter().map(|order| order[0])
    }

    pub(crate) fn index(&self, site: &SiteName) -> usize {
        self.sites.iter().position(|it| it == site).unwrap()
    }

    pub(crate) fn line(&self, key: &LineKey) -> usize {
        self.lines.iter().position(|it| it.key == *key).unwrap()
    }

    pub(crate) fn plan(&self, floor: u64) -> Arc<ProtocolPlan> {
        let timing = Timing {
            interval: Duration::from_millis(INTERVAL),
            quorum_delay: Duration::from_millis(self.quorum_delay),
            settle: Duration::from_millis(self.settle),
            flight: Duration::from_millis(self.flight),
        };
        let zone = ZoneName::parse("example.com").unwrap();
        Arc::new(ProtocolPlan::new(zone, 7, floor, self.lines.clone(), timing).unwrap())
    }
}

fn site(name: &str) -> SiteName {
    SiteName::parse(name).unwrap()
}

fn rule(line: &str, sites: &[SiteName], order: &[usize]) -> LineRule {
    let key = LineKey {
        service: "shop".into(),
        line: LineCode::parse(line).unwrap(),
        family: Family::Ipv4,
    };
    let mut order = order.iter().map(|&at| sites[at].clone());
    LineRule { key, home: order.next().unwrap(), takers: order.collect() }
}
