//! `portolan dns line import`. It reads files itself, so an error names the file, and only the packed networks are
//! sent.

use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{ArgGroup, Args};
use portolan_api_types::line_sources::{self, LineImport, LineSourceResource};
use portolan_api_types::resource::{NoOptions, Resource as _};
use portolan_dns::LineCode;
use portolan_networks::{MAX_FILE_BYTES, Networks, PackedNetworks, ReadOptions, line_code};
use secrecy::ExposeSecret as _;
use serde_json::json;

use super::{await_download, download, text};
use crate::dns::secrets::from_file;
use crate::table::table;
use crate::terminal::print;
use crate::{ClientError, Run, Session, input, resource};

/// The flags of `portolan dns line import`: where the networks of ISP lines come from, and how they are read.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("origin").required(true).args(["files", "url", "url_file"]))]
pub struct ImportLines {
    /// The name of the line source; its networks are replaced
    name: String,
    /// The files to import, or - for stdin; the format is detected, also within gzip
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,
    /// The URL that the leader downloads, now and on a schedule
    #[arg(long)]
    url: Option<String>,
    /// A file that contains the URL, for a URL with a licence key in it
    #[arg(long, value_name = "FILE")]
    url_file: Option<PathBuf>,
    /// The time between two downloads [default: 1d]
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration, conflicts_with = "files")]
    every: Option<Duration>,
    /// Let the host of the URL have a private address
    #[arg(long, conflicts_with = "files")]
    allow_private: bool,
    /// The line for all networks of a plain list, which names no lines itself
    #[arg(long, value_name = "CODE", value_parser = line_code)]
    line: Option<LineCode>,
    /// Invert the list: put all public addresses that are not in it on the line of --line
    #[arg(long, requires = "line")]
    invert: bool,
    /// The priority; where sources overlap, the lowest number wins [default: unchanged, or chosen by format]
    #[arg(long, value_name = "NUMBER")]
    priority: Option<u32>,
    /// Import the files even if they have far fewer networks than the source has now
    #[arg(long, conflicts_with_all = ["url", "url_file"])]
    force: bool,
    /// Only read the files, and count the networks of each line
    #[arg(long, conflicts_with_all = ["url", "url_file"])]
    dry_run: bool,
}

impl Run for ImportLines {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        match (&self.url, &self.url_file) {
            (Some(url), _) => self.subscribe(session, url).await,
            (_, Some(file)) => self.subscribe(session, from_file(file)?.expose_secret()).await,
            (None, None) if self.dry_run => Ok(print(counts(&self.read()?, session))?),
            (None, None) => self.upload(session).await,
        }
    }
}

impl ImportLines {
    async fn upload(&self, session: &Session) -> Result<(), ClientError> {
        let options =
            LineImport { priority: self.priority, force: self.force, ..LineImport::default() };
        let (call, body) =
            (line_sources::import(&self.name, &options), self.read()?.bytes().to_vec());
        let reply = session.api.upload(call, body, None).await?;
        session.print(&reply, |source| text::summary(&source))
    }

    fn read(&self) -> Result<PackedNetworks, ClientError> {
        let options = ReadOptions { line: self.line.clone(), invert: self.invert };
        let mut networks = Networks::default();
        for file in &self.files {
            let wrong =
                |reason: String| ClientError::Usage(format!("{}: {reason}", file.display()));
            let before = networks.count();
            let added = options.add(content(file)?, &mut networks);
            added.map_err(|error| wrong(error.to_string()))?;
            if networks.count() == before {
                return Err(wrong("it has no networks".to_owned()));
            }
        }
        let packed = options.pack(networks);
        packed.map_err(|error| ClientError::Usage(format!("the source {}: {error}", self.name)))
    }

    /// Sets the URL from which a list of ISP networks is downloaded on a schedule, and waits for the first download.
    /// The list's priority and download interval stay the same unless they are given.
    async fn subscribe(&self, session: &Session, url: &str) -> Result<(), ClientError> {
        let (old, precondition) =
            resource::find(session, LineSourceResource::get(&self.name)).await?;
        let mut source = old.unwrap_or_default();
        let changes = resource::given([
            ("url", Some(url.into())),
            ("line", Some(json!(self.line))),
            ("invert", Some(self.invert.into())),
            ("allow_private", Some(self.allow_private.into())),
            ("priority", self.priority.map(Into::into)),
            (
                "interval_ms",
                self.every.map(|it| u64::try_from(it.as_millis()).unwrap_or(u64::MAX).into()),
            ),
        ]);
        resource::apply(&mut source, changes);
        let put = LineSourceResource::put(&self.name, &source.into(), NoOptions {});
        match session.fetch(put.only_if(precondition)).await?.status.downloading {
            true => await_download(session, &self.name).await,
            false => download(session, &self.name).await,
        }
    }
}

/// Reads a file up to one byte past the size limit, which is enough for the parser to refuse it.
fn content(file: &Path) -> Result<Vec<u8>, ClientError> {
    let mut bytes = Vec::new();
    let read = input::open(file)?.take(MAX_FILE_BYTES as u64 + 1).read_to_end(&mut bytes);
    read.map(|_| bytes).map_err(input::unreadable(file))
}

fn counts(networks: &PackedNetworks, session: &Session) -> String {
    let lines = networks.by_line();
    if session.json() {
        return json!({"format": networks.format(), "lines": lines}).to_string();
    }
    let rows = lines.iter().map(|(line, count)| [line.to_string(), count.to_string()]);
    let table = table(["LINE", "NETWORKS"], rows, session.width());
    format!("{table}\nread as {}; nothing is imported", networks.format())
}
