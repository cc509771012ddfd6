//! Read access to the mapping from clients to lines, for the status, `config check`, and the verification of answers.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use portolan_dns::LineCode;
use portolan_networks::{LineMatch, LineTable};
use portolan_types::{Joined as _, Message, message};
use tokio::sync::watch;

use crate::lines::Lines;
use crate::lines_file::LinesFiles;
use crate::options::Options;
use crate::shared::Shared;

/// The most ISP lines that one warning names.
const NAMED: usize = 20;

/// The errors and warnings about the files that assign client networks to ISP lines.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LinesReport {
    /// The files assigning networks to lines that cannot be used, each with how their clients are answered meanwhile.
    pub faults: Vec<Message>,
    /// Warnings about entries that are in force, but may be mistakes.
    pub warnings: Vec<Message>,
}

/// Read access to a running server's mapping from networks to lines. Cheap to clone.
#[derive(Clone)]
pub struct LinesView(pub(crate) Arc<Shared>);

impl LinesView {
    /// A sample address for each ISP line that has networks, including `default`. A query with this address as a
    /// full-length client subnet is answered for that line.
    pub fn clients(&self) -> BTreeMap<LineCode, IpAddr> {
        self.0.lines.current().clients()
    }

    /// Makes the server look up a client's ISP line in the group's imported table if its own files do not list the
    /// client. Call it before the server runs.
    pub fn fall_back_to(&self, imported: watch::Receiver<Arc<LineTable>>) {
        self.0.lines.fall_back_to(imported);
    }

    /// The networks in the files of ISP lines that contain `address`. The first one decides the line. Blocks while a
    /// file is being read.
    pub fn matches(&self, address: IpAddr) -> Vec<LineMatch> {
        self.0.lines.matches(address)
    }

    /// The zones with a stored document that cannot be served, each with one reason.
    pub fn unserved(&self) -> BTreeMap<String, String> {
        let catalog = Arc::clone(&self.0.catalogs.borrow());
        catalog.faults().map(|(zone, why)| (zone.into_owned(), why.to_owned())).collect()
    }

    /// The current errors and warnings about the files that assign networks to ISP lines.
    pub fn report(&self) -> LinesReport {
        let catalog = Arc::clone(&self.0.catalogs.borrow());
        let mut unused = own_lines(&self.0.lines.current());
        let mut nodes = catalog.nodes();
        while !unused.is_empty()
            && let Some(node) = nodes.next()
        {
            for line in node.lines().flat_map(LineCode::parse) {
                unused.remove(&line);
            }
        }
        LinesReport::of(
            &self.0.lines,
            &unused,
            &message!(
                "local-no-record-clients-get-answers",
                "no record is on them, so their clients get the answers of default"
            ),
        )
    }
}

impl LinesReport {
    /// Checks the configured files that assign networks to lines. They are read as on a first start, with no earlier
    /// valid version to fall back on.
    pub fn check(options: &Options) -> Self {
        let files = match options.lines_files() {
            Ok(sources) => LinesFiles::open(sources, None),
            Err(fault) => {
                return Self { faults: vec![Message::verbatim(fault)], ..Self::default() };
            }
        };
        Self::of(
            &files,
            &own_lines(&files.current()),
            &message!("local-count-lines-your-own", "they count as lines of your own"),
        )
    }

    fn of(files: &LinesFiles, own: &BTreeSet<LineCode>, consequence: &Message) -> Self {
        let named = Vec::from_iter(own.iter().map(Message::verbatim));
        let unknown = (!own.is_empty()).then(|| {
            message!("local-lines-files-line-sources-codes", "the lines files or line sources have codes other than CT, CU, CMCC, CNEdu and OverSea ({named}): {consequence}", named = named.first_few(NAMED, ", "))
        });
        Self {
            faults: files.faults(),
            warnings: files.current().clashes().into_iter().chain(unknown).collect(),
        }
    }
}

fn own_lines(lines: &Lines) -> BTreeSet<LineCode> {
    lines.codes().filter(|code| !code.is_known() && !code.is_nested()).cloned().collect()
}
