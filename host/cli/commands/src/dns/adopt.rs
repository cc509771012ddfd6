//! `portolan dns adopt` and `release`.

mod existing;
mod propose;

use std::path::PathBuf;

use clap::Args;
use portolan_api_types::adoption::{
    self, AdoptionReport, AdoptionSpec, ReleaseReport, ReleaseSpec,
};
use portolan_dns::{BindingName, ZoneName};

pub(super) use self::existing::{DiscoverZones, ScanZone};
pub(super) use self::propose::Propose;
use super::zone_file::adopt_file;
use crate::table::count;
use crate::{ClientError, Run, Session};

/// Which record sets to take over.
#[derive(Debug, Args)]
pub struct Adopt {
    /// The zone
    #[arg(value_name = "ZONE", value_parser = ZoneName::parse)]
    zone: ZoneName,
    /// Adopt only the record sets at these names; @ is the zone apex
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// The provider account to bind the zone to, if it is not bound yet and several accounts have it
    #[arg(long, value_parser = BindingName::parse, conflicts_with = "file")]
    provider: Option<BindingName>,
    /// Take the records from a zone file, or from a table that the provider has exported
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Leave out the records of the file that cannot be used
    #[arg(long, requires = "file")]
    skip: bool,
    /// Say what would be adopted, and change nothing
    #[arg(long)]
    dry_run: bool,
}

impl Run for Adopt {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let (zone, dry_run) = (&self.zone, self.dry_run);
        if let Some(file) = &self.file {
            return adopt_file(session, zone, file, &self.names, dry_run, self.skip).await;
        }
        let spec = AdoptionSpec { names: self.names, provider: self.provider.map(String::from) };
        let call = adoption::adopt(zone, &spec, dry_run);
        session.query(call, |report| report_text(&report, dry_run)).await
    }
}

fn report_text(report: &AdoptionReport, dry_run: bool) -> String {
    let (zone, be) = (&report.zone, if dry_run { "would be " } else { "" });
    let mut lines = Vec::new();
    lines.extend(
        report
            .added_to
            .iter()
            .map(|provider| format!("{zone} {be}added to the provider {provider}")),
    );
    lines.push(format!(
        "{zone}: {} {be}adopted, {} managed already, {} left unmanaged",
        count(report.adopted, "record set"),
        report.already_managed,
        report.unmanaged + report.foreign,
    ));
    lines.extend(report.left.iter().map(|it| format!("  {}: {}", it.key, it.reason)));
    if report.unmanaged > report.left.len() {
        lines.push(format!(
            "  and more; `portolan dns zone scan {zone} --state unmanaged` lists all"
        ));
    }
    if report.foreign > 0 {
        lines.push(format!(
            "  {} with names, types or lines that Portolan cannot express",
            report.foreign
        ));
    }
    lines.push(report.proposals.to_string());
    lines.join("\n")
}

/// The flags of `portolan dns release`: which record sets to stop managing.
#[derive(Debug, Args)]
pub struct Release {
    /// The zone
    #[arg(value_name = "ZONE", value_parser = ZoneName::parse)]
    zone: ZoneName,
    /// The names whose record sets to release; @ is the zone apex
    #[arg(value_name = "NAME", required_unless_present = "all")]
    names: Vec<String>,
    /// Release all record sets of the zone, except those of services
    #[arg(long, conflicts_with = "names")]
    all: bool,
    /// Show how many record sets would be released, and change nothing
    #[arg(long)]
    dry_run: bool,
}

impl Run for Release {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let (names, all) = (self.names, self.all);
        let call = adoption::release(&self.zone, &ReleaseSpec { names, all }, self.dry_run);
        let be = if self.dry_run { "would be " } else { "" };
        let text = |ReleaseReport { zone, released }: ReleaseReport| {
            format!(
                "{zone}: {} {be}released; nothing changes at the provider",
                count(released, "record set")
            )
        };
        session.query(call, text).await
    }
}
