//! `portolan search`.

use clap::Args;
use portolan_api_types::search::{self, HitGroup, SearchQuery, SearchResults};

use crate::table::{or_empty, table, word};
use crate::{ClientError, Run, Session};

/// What to search for.
#[derive(Debug, Args)]
pub struct Search {
    /// A part of a name, an address or a record's value, in any case
    text: String,
    /// The maximum number of hits of each kind, up to 100 [default: 10]
    #[arg(long, value_name = "COUNT")]
    limit: Option<usize>,
}

impl Run for Search {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let query = SearchQuery { find: self.text, limit: self.limit };
        let text = |results: SearchResults| text(&results.groups, session.width());
        session.query(search::search(&query), text).await
    }
}

/// Formats search results as a table of the hits, plus a line for each kind of item that has more hits than are shown.
fn text(groups: &[HitGroup], width: Option<u16>) -> String {
    let (mut rows, mut notes) = (Vec::new(), Vec::new());
    for group in groups {
        let kind = word(&group.kind);
        for hit in &group.hits {
            let parent = or_empty(hit.parent.as_ref());
            rows.push([kind.clone(), hit.name.clone(), parent, hit.detail.clone()]);
        }
        if group.total > group.hits.len() {
            notes.push(format!("{kind}: {} more", group.total - group.hits.len()));
        }
        notes.extend(group.incomplete.iter().map(|why| format!("{kind}: {why}")));
    }
    let table = table(["KIND", "NAME", "IN", "DETAIL"], rows, width);
    [table, notes.join("\n")].join("\n\n").trim().to_owned()
}
