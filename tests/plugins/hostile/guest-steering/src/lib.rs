//! The steering policy for the tests. While all sites are up, it gives each line to its last candidate. The setting
//! `act` says what it does wrong otherwise.

use std::hint::black_box;

use portolan_plugin::steering::{
    Assignment, Error, Health, Line, Proposal, Share, Snapshot, SteeringPolicy,
};
use serde::Deserialize;

#[derive(Deserialize)]
struct Wayward {
    act: String,
}

impl SteeringPolicy for Wayward {
    type Settings = Self;

    fn new(settings: Self) -> Result<Self, Error> {
        Ok(settings)
    }

    fn steer(&self, snapshot: &Snapshot) -> Result<Proposal, Error> {
        let dead = snapshot.sites.iter().find(|it| it.health != Health::Up);
        while black_box(self.act == "hang" && dead.is_some()) {}
        let assign = |line: &Line| {
            let is_owner = |site: &String| line.owners.iter().any(|it| it.site == *site);
            let mut sites = line.candidates.iter().map(|it| &it.site);
            let site = match (self.act.as_str(), dead) {
                ("choose-the-dead", Some(dead)) => Some(&dead.code),
                ("flap", _) => sites.clone().find(|it| !is_owner(it)).or(sites.next()),
                _ => sites.next_back(),
            };
            let site = site.cloned().unwrap_or_default();
            Assignment {
                line: line.code.clone(),
                owners: vec![Share { site, weight: 1 }],
                reason: "on a whim".into(),
            }
        };
        Ok(Proposal {
            assignments: snapshot.lines.iter().map(assign).collect(),
            warnings: Vec::new(),
        })
    }
}

portolan_plugin::manifest!("manifest.json");
portolan_plugin::export_steering!(Wayward);
