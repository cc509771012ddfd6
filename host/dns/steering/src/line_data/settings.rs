//! Exports the settings of all line sources (lists of IP networks) for the desired-state document.

use portolan_consensus::Consistency::Linearizable;
use portolan_consensus::documents::Documents;
use serde_json::{Map, Value, json};

use crate::line_data::error::LineDataError;
use crate::line_data::operations::LineData;
use crate::line_data::source::{SOURCES, SPACE, Source};
use crate::line_data::spec::{DAY_MS, LineSourceSpec};

impl LineData {
    /// Returns the settings of each line source, including the whole URL, which is a secret. A URL that cannot be
    /// decrypted is given as the word `set`.
    pub async fn settings(&self) -> Result<Vec<(String, LineSourceSpec)>, LineDataError> {
        let documents = Documents::new(self.member.clone(), SPACE);
        let mut all = Vec::new();
        for (name, stored) in documents.list::<Source>(SOURCES, Linearizable).await? {
            let source = stored?.document;
            let mut spec =
                LineSourceSpec { priority: source.priority, ..LineSourceSpec::default() };
            if let Some(it) = source.subscription {
                let url = self.unseal(&name, &it);
                spec.url = Some(url.map_or_else(|_| "set".to_owned(), String::from));
                (spec.interval_ms, spec.allow_private) = (Some(it.interval_ms), it.allow_private);
                (spec.line, spec.invert) = (it.line, it.invert);
            }
            all.push((name, spec));
        }
        Ok(all)
    }
}

impl LineSourceSpec {
    /// Converts the settings to the JSON fields of a request, leaving out those with default values.
    pub fn fields(self) -> Map<String, Value> {
        // Destructure without `..`, so that a new field cannot be forgotten here.
        let Self { priority, url, interval_ms, allow_private, line, invert } = self;
        let fields = [
            ("priority", json!(priority)),
            ("url", json!(url)),
            ("interval_ms", json!(interval_ms.filter(|it| *it != DAY_MS))),
            ("allow_private", json!(allow_private)),
            ("line", json!(line)),
            ("invert", json!(invert)),
        ];
        let given = fields.into_iter().filter(|(_, it)| !it.is_null() && *it != false);
        given.map(|(key, it)| (key.to_owned(), it)).collect()
    }
}
