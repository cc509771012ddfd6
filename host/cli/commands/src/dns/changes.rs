//! `portolan dns zone history` and `portolan dns zone revert`.

mod text;

use std::path::Path;
use std::{env, fs};

use clap::Args;
use portolan_api_types::changes::{
    self, ChangeFilter, DiffWindow, RevertPreview, RevertQuery, RevertSpec,
};
use portolan_dns::ZoneName;

use super::history;
use super::zone_filter::ZoneFilter;
use crate::terminal::confirm;
use crate::{ClientError, Run, Session};

/// How many history entries, or changes of one entry, are printed without `--limit`.
const ENTRIES: usize = 20;
const CHANGES: usize = 100;

/// Which part of a history to show.
#[derive(Debug, Args)]
pub struct ZoneHistoryCommand {
    #[command(flatten)]
    zone: ZoneFilter,
    /// The history entry whose changes to show
    #[arg(value_name = "ID", conflicts_with_all = ["name", "author", "before"])]
    id: Option<u64>,
    /// Only entries that changed this name
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Only entries of this author
    #[arg(long, value_name = "TOKEN_NAME")]
    author: Option<String>,
    /// Only entries older than the entry with this id
    #[arg(long, value_name = "ID")]
    before: Option<u64>,
    /// Skip this many changes of the entry
    #[arg(long, value_name = "N", requires = "id")]
    offset: Option<usize>,
    /// How many entries or changes to show, up to 1000 [default: 20 entries, or 100 changes]
    #[arg(long, value_name = "N")]
    limit: Option<usize>,
    /// Show the writes that were sent to the providers instead, including failovers; with this flag the zone is
    /// optional
    #[arg(long, conflicts_with_all = ["id", "name", "author", "before", "limit"])]
    sent: bool,
}

impl Run for ZoneHistoryCommand {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        if self.sent {
            return history::show(session, &self.zone).await;
        }
        let (Some(zone), None) = (&self.zone.zone, self.zone.at().provider) else {
            let message =
                "name a zone, without --provider; or add --sent to see what was sent to providers";
            return Err(ClientError::Usage(message.to_owned()));
        };
        if let Some(id) = self.id {
            let window = DiffWindow { offset: self.offset, limit: self.limit.or(Some(CHANGES)) };
            let offset = self.offset.unwrap_or(0);
            let call = changes::diff(zone, id, window);
            return session.query(call, |diff| text::entry(&diff, offset)).await;
        }
        let filter = ChangeFilter {
            name: self.name,
            author: self.author,
            before: self.before,
            limit: self.limit.or(Some(ENTRIES)),
        };
        let call = changes::list(zone, &filter);
        session.query(call, |list| text::entries(&list, session.width())).await
    }
}

/// The flags of `portolan dns zone revert`.
#[derive(Debug, Args)]
pub struct ZoneRevertCommand {
    /// The zone
    #[arg(value_name = "ZONE", value_parser = ZoneName::parse)]
    zone: ZoneName,
    /// The entry to undo; or use --last, or --as-of
    #[arg(value_name = "ID", required_unless_present_any = ["last", "as_of"])]
    id: Option<u64>,
    /// Undo the newest entry
    #[arg(long, conflicts_with_all = ["id", "as_of"])]
    last: bool,
    /// Undo everything after this time: "10m ago", "14:30", "yesterday 18:00", "2026-03-01 14:30 +08:00"
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, conflicts_with = "id")]
    as_of: Option<String>,
    /// Only show the preview
    #[arg(long)]
    dry_run: bool,
    /// Also overwrite records that were changed again after the entry to undo
    #[arg(long)]
    force: bool,
    /// Do not ask for confirmation
    #[arg(long, short = 'y')]
    yes: bool,
    /// Revert only if the changes still match this preview, whose id --dry-run prints
    #[arg(long, value_name = "PREVIEW", conflicts_with = "dry_run")]
    expect: Option<String>,
    /// Skip this many changes of the preview
    #[arg(long, value_name = "N", requires = "dry_run")]
    offset: Option<usize>,
    /// How many changes of the preview to show, up to 1000
    #[arg(long, value_name = "N", default_value_t = CHANGES)]
    limit: usize,
}

impl Run for ZoneRevertCommand {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let zone = &self.zone;
        let entry = match self.last {
            true => Some(newest(session, zone).await?),
            false => self.id,
        };
        let query = RevertQuery {
            entry,
            time_zone: self.as_of.as_ref().map(|_| local_time_zone()),
            as_of: self.as_of,
            offset: self.offset,
            limit: Some(self.limit),
        };
        let reply = session.api.call(changes::preview(zone, &query)).await?;
        let offset = self.offset.unwrap_or(0);
        if self.dry_run || !session.json() {
            session.print(&reply, |it| text::preview(&it, offset, self.dry_run))?;
        }
        let preview: RevertPreview = reply.read()?;
        let is_empty = preview.counts.total == 0;
        if self.dry_run || is_empty && !session.json() {
            return Ok(());
        }
        if let Some(obstacle) = preview.obstacle {
            return Err(ClientError::refused(409, obstacle.to_string()));
        }
        // Without `--force`, the server refuses a revert with conflicts and lists them, so do not ask for confirmation.
        let is_refused = preview.conflicts > 0 && !self.force;
        if !(self.yes || is_empty || is_refused) {
            confirm(&format!("this reverts {zone}: {}", text::counts(preview.counts)))?;
        }
        let spec = RevertSpec {
            entry: preview.entry,
            as_of: preview.as_of,
            preview: self.expect.unwrap_or(preview.preview),
            force: self.force,
        };
        session.query(changes::revert(zone, &spec), |it| text::outcome(&it)).await
    }
}

async fn newest(session: &Session, zone: &ZoneName) -> Result<u64, ClientError> {
    let filter = ChangeFilter { limit: Some(1), ..ChangeFilter::default() };
    let list = session.fetch(changes::list(zone, &filter)).await?;
    let newest = list.entries.first().map(|it| it.id);
    newest.ok_or_else(|| ClientError::refused(404, format!("the history of {zone} is empty")))
}

/// The name of this machine's time zone. If the result is no valid name, the server refuses times that lack an offset.
pub(crate) fn local_time_zone() -> String {
    const FILE: &str = "/etc/localtime";
    let named = match env::var("TZ") {
        Ok(name) => name.trim_start_matches(':').to_owned(),
        Err(_) if Path::new(FILE).exists() => FILE.to_owned(),
        Err(_) => return "UTC".to_owned(),
    };
    let target = fs::read_link(&named).map(|it| it.to_string_lossy().into_owned());
    let path = target.unwrap_or(named);
    path.rsplit("zoneinfo/").next().unwrap_or(&path).to_owned()
}
