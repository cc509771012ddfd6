//! Gives each line to the first site that its observers reach fast enough. wit/policy.wit has the rules.
//!
//! A policy has no clock and no randomness. That rules out `std::time`, and `HashMap`, which seeds itself.

use exports::portolan::steering::policy::{
    Assignment, Error, Guest, Line, Proposal, Share, Snapshot,
};
use serde::Deserialize;

wit_bindgen::generate!({ world: "steering-policy", generate_all });
export!(Policy);

struct Policy;

#[derive(Deserialize)]
struct Settings {
    max_latency_ms: Option<u32>,
}

impl Guest for Policy {
    /// The schema in the manifest has checked all that there is to check.
    fn validate(_settings: String) -> Result<(), Error> {
        Ok(())
    }

    fn steer(snapshot: Snapshot, settings: String) -> Result<Proposal, Error> {
        let settings: Settings =
            serde_json::from_str(&settings).map_err(|error| Error::Invalid(error.to_string()))?;
        let max_ms = settings.max_latency_ms.unwrap_or(100);
        let assignments = snapshot.lines.iter().map(|line| assign(line, max_ms));
        Ok(Proposal {
            assignments: assignments.collect(),
            warnings: Vec::new(),
        })
    }
}

fn assign(line: &Line, max_ms: u32) -> Assignment {
    let mut candidates = line.candidates.iter();
    let fast = candidates.find(|it| it.latency_ms.is_some_and(|ms| ms <= max_ms));
    let (owners, reason) = match fast {
        Some(fast) => {
            let site = fast.site.clone();
            let reason = format!("{site} answers within {max_ms} ms");
            (vec![Share { site, weight: 100 }], reason)
        }
        None => (line.built_in.clone(), "no site is known to be fast".into()),
    };
    Assignment {
        line: line.code.clone(),
        owners,
        reason,
    }
}
