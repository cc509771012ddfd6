//! `portolan audit`.

use clap::Args;
use portolan_access::AuditEntry;
use portolan_api_types::access;

use crate::follow::{self, StreamItem};
use crate::table::time;
use crate::{ClientError, Run, Session};

/// The flags of `portolan audit`, which shows who changed what.
#[derive(Debug, Args)]
pub struct Audit {
    /// Keep printing new entries until Ctrl-C; with --json one object per line
    #[arg(long, short = 'f', visible_alias = "follow")]
    watch: bool,
    /// How many of the last entries to show
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u16).range(1..=1000))]
    limit: u16,
}

impl StreamItem for AuditEntry {
    fn id(&self) -> String {
        self.id.clone()
    }

    /// Whether this audit entry comes after `last` in the stream. The server resumes the stream after `last`, so any
    /// entry with a different id does. Comparing ids by order would be wrong, because entries may arrive out of id
    /// order.
    fn is_after(&self, last: &Self) -> bool {
        self.id != last.id
    }

    /// Formats the entry as `time who method path?query status code (note) from address: changes`.
    fn line(&self) -> String {
        let query = self.query.as_ref().map(|query| format!("?{query}"));
        let mut line = format!(
            "{} {:<12} {:<6} {}{} {}",
            time(self.at_ms),
            self.who,
            self.method,
            self.path,
            query.unwrap_or_default(),
            self.status
        );
        line.extend(self.code.iter().map(|code| format!(" {code}")));
        line.extend(self.note.iter().map(|note| format!(" ({note})")));
        line.extend(self.address.iter().map(|from| format!(" from {from}")));
        line.extend(self.summary().map(|summary| format!(": {summary}")));
        line
    }
}

impl Run for Audit {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let reply = session.api.call(access::audit(self.limit)).await?;
        let watch = self.watch.then_some(access::AUDIT_STREAM);
        follow::print::<AuditEntry, _>(session, &reply, "entries", watch).await
    }
}
