//! `portolan backup`: everything in the store, in a file that is checked while it is written.

use std::io::{IsTerminal as _, stdout};
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use clap::Args;
use indicatif::HumanBytes;
use portolan_backup::{BackupError, BackupFile, Reader, Summary, read_file};
use reqwest::Response;
use serde_json::json;
use tokio::time::timeout;

use crate::table::time;
use crate::terminal::print_data;
use crate::{ClientError, Run, Session};

const SNAPSHOT: &str = "/api/v1/snapshot";
/// A download without a byte for this long counts as broken.
const SILENCE: Duration = Duration::from_secs(30);

/// The flags of `portolan backup`.
#[derive(Debug, Args)]
pub struct Backup {
    /// The file to write; `-` writes to stdout
    #[arg(required_unless_present = "verify")]
    file: Option<PathBuf>,
    /// Verify this backup file instead of making one; needs no server
    #[arg(long, value_name = "FILE", conflicts_with = "file")]
    verify: Option<PathBuf>,
}

impl Run for Backup {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        if let Some(file) = self.verify {
            let summary = read_file(&file, |_, _, _| ()).map_err(broken(&file))?;
            show(session, &file, &summary)?;
            return if session.json() { Ok(()) } else { session.line("The backup is intact.") };
        }
        let file = self.file.unwrap_or_else(|| PathBuf::from("-"));
        let is_piped = file == Path::new("-");
        if is_piped && stdout().is_terminal() {
            let reason = "a backup is not text: name a file, or redirect stdout";
            return Err(ClientError::Usage(reason.to_owned()));
        }
        let download = session.api.download(SNAPSHOT).await?;
        if is_piped {
            let summary = to_stdout(session, download).await?;
            session.note(&sentence("the backup", &summary));
            return Ok(());
        }
        let summary = to_file(session, download, &file).await?;
        show(session, &file, &summary)
    }
}

async fn to_file(
    session: &Session,
    mut download: Response,
    path: &Path,
) -> Result<Summary, ClientError> {
    let failed = |error: std::io::Error| broken(path)(error.into());
    let mut file = BackupFile::create(path).map_err(failed)?;
    while let Some(bytes) = next(session, &mut download).await? {
        file.write(&bytes).map_err(failed)?;
    }
    file.finish().map_err(broken(path))
}

async fn to_stdout(session: &Session, mut download: Response) -> Result<Summary, ClientError> {
    let mut reader = Reader::default();
    let damaged =
        |error: BackupError| ClientError::Failed(format!("the backup cannot be used: {error}"));
    while let Some(bytes) = next(session, &mut download).await? {
        reader.push(&bytes, |_, _, _| ()).map_err(damaged)?;
        print_data(&bytes)?;
    }
    reader.finish().map_err(damaged)
}

/// The next chunk of a download, or none at its end.
async fn next(session: &Session, download: &mut Response) -> Result<Option<Bytes>, ClientError> {
    match timeout(SILENCE, download.chunk()).await {
        Ok(chunk) => Ok(chunk.map_err(|error| session.api.unreachable(&error))?),
        Err(_) => Err(ClientError::Failed(format!(
            "the server has sent nothing for {} s; the backup is not complete",
            SILENCE.as_secs()
        ))),
    }
}

fn broken(path: &Path) -> impl Fn(BackupError) -> ClientError {
    let path = path.display().to_string();
    move |error| ClientError::Failed(format!("the backup {path} cannot be used: {error}"))
}

fn show(session: &Session, file: &Path, summary: &Summary) -> Result<(), ClientError> {
    if session.json() {
        return session.show_json(&json!({
            "file": file.display().to_string(),
            "backup": summary.header,
            "rows": summary.rows,
            "bytes": summary.bytes,
        }));
    }
    session.line(&sentence(&file.display().to_string(), summary))
}

/// Describes a backup, such as
/// `all.backup has 57 rows (13.20 KiB) as of revision 142, made at 2026-11-21T20:15:34.123Z`.
fn sentence(what: &str, summary: &Summary) -> String {
    let (header, rows) = (&summary.header, summary.rows);
    format!(
        "{what} has {rows} rows ({}) as of revision {}, made at {}",
        HumanBytes(summary.bytes),
        header.revision,
        time(header.at_ms)
    )
}
