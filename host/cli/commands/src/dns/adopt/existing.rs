//! `portolan dns zone discover` and `scan`, which list the zones and records that exist at a provider.

use clap::{Args, ValueEnum};
use portolan_api_types::adoption::{
    self, AccountFilter, AccountListing, ExistingFilter, ExistingSet, ExistingSets, SetState,
};
use portolan_dns::{BindingName, RecordType, ZoneName};

use crate::dns::joined;
use crate::table::{table, time};
use crate::{ClientError, Run, Session};

/// Which part of a list to show.
#[derive(Debug, Args)]
pub(super) struct PageFlags {
    /// Show only entries that contain this text
    #[arg(long, value_name = "TEXT")]
    pub(super) find: Option<String>,
    /// Skip this many entries
    #[arg(long, value_name = "COUNT")]
    pub(super) offset: Option<usize>,
    /// Show at most this many entries: 1 to 1000, and 100 by default
    #[arg(long, value_name = "COUNT")]
    pub(super) limit: Option<usize>,
}

impl PageFlags {
    /// A hint with the `--offset` of the next page; empty on the last page.
    pub(super) fn next(&self, shown: usize, total: usize) -> String {
        match self.offset.unwrap_or(0).saturating_add(shown) {
            next if next < total => {
                format!("\n{} more; continue with --offset {next}", total - next)
            }
            _ => String::new(),
        }
    }
}

/// The arguments of the command that lists the zones of a DNS provider account.
#[derive(Debug, Args)]
pub struct DiscoverZones {
    /// The account
    #[arg(value_name = "PROVIDER", value_parser = BindingName::parse)]
    provider: BindingName,
    /// Query the provider again instead of using a result cached within the last ten minutes
    #[arg(long)]
    refresh: bool,
    #[command(flatten)]
    page: PageFlags,
}

impl Run for DiscoverZones {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let filter = AccountFilter {
            find: self.page.find.clone(),
            refresh: self.refresh,
            offset: self.page.offset,
            limit: self.page.limit,
        };
        let text = |list: AccountListing| {
            let rows = list.zones.iter().map(|it| {
                [
                    it.zone.to_string(),
                    it.unicode_name.clone().unwrap_or_default(),
                    joined(&it.served_by),
                ]
            });
            let rows = table(["ZONE", "AS WRITTEN", "SERVED BY"], rows, session.width());
            let next = self.page.next(list.zones.len(), list.total);
            format!(
                "the account {} as of {}\n{}{next}",
                list.provider,
                time(list.read_ms),
                rows.trim_end()
            )
        };
        session.query(adoption::account(&self.provider, &filter), text).await
    }
}

/// Which record sets at a provider to show.
#[derive(Debug, Args)]
pub struct ScanZone {
    /// The zone
    #[arg(value_name = "ZONE", value_parser = ZoneName::parse)]
    zone: ZoneName,
    /// The account, if several have the zone
    #[arg(long, value_parser = BindingName::parse)]
    provider: Option<BindingName>,
    /// Show only record sets of this type
    #[arg(long = "type", value_name = "TYPE", value_parser = RecordType::parse)]
    rtype: Option<RecordType>,
    /// Show only record sets on this line
    #[arg(long)]
    line: Option<String>,
    /// Show only record sets in this state
    #[arg(long)]
    state: Option<StateFlag>,
    /// Query the provider again instead of using a result cached within the last ten minutes
    #[arg(long)]
    refresh: bool,
    #[command(flatten)]
    page: PageFlags,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum StateFlag {
    Managed,
    Unmanaged,
    Paused,
}

impl Run for ScanZone {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let filter = ExistingFilter {
            provider: self.provider.map(String::from),
            find: self.page.find.clone(),
            rtype: self.rtype,
            line: self.line,
            state: self.state.map(|state| match state {
                StateFlag::Managed => SetState::Managed,
                StateFlag::Unmanaged => SetState::Unmanaged,
                StateFlag::Paused => SetState::Paused,
            }),
            refresh: self.refresh,
            offset: self.page.offset,
            limit: self.page.limit,
        };
        let text = |list: ExistingSets| {
            let header = ["NAME", "TYPE", "LINE", "SET", "TTL", "VALUES", "MANAGED", "EXTRAS"];
            format!(
                "{} at {} as of {}: {} managed, {} unmanaged\n{}{}",
                list.zone,
                list.provider,
                time(list.read_ms),
                list.managed,
                list.unmanaged + list.foreign,
                table(header, list.sets.iter().map(row), session.width()).trim_end(),
                self.page.next(list.sets.len(), list.total),
            )
        };
        session.query(adoption::existing(&self.zone, &filter), text).await
    }
}

fn row(set: &ExistingSet) -> [String; 8] {
    let values = set.data.values.iter().map(|value| {
        let weight = value.weight.map(|weight| format!(" (weight {weight})"));
        let paused = if value.enabled { "" } else { " (paused)" };
        format!("{}{}{paused}", value.content, weight.unwrap_or_default())
    });
    [
        set.unicode_name.clone().unwrap_or_else(|| set.key.name.to_string()),
        set.key.rtype.to_string(),
        set.key.line.to_string(),
        set.key.set_id.to_string(),
        set.data.ttl.to_string(),
        joined(values),
        if set.managed { "yes" } else { "no" }.to_owned(),
        set.extras.join("; "),
    ]
}
