//! Converts record contents to and from the spelling that a DNS service uses.

use portolan_rdata::{quote, strings};
use portolan_types::Message;

use super::service::Description;
use crate::content::canonical;
use crate::names::RecordType;

impl Description {
    /// The canonical form that a record's value (`content`) has after the DNS service stores it. A service that keeps
    /// TXT values as plain text joins the strings of a value into one.
    pub(super) fn stored(&self, rtype: &RecordType, content: &str) -> Result<String, Message> {
        let content = canonical(rtype, content)?;
        match self.is_plain(rtype) {
            true => Ok(canonical(
                rtype,
                &quote(&strings(&content).map_err(Message::verbatim)?.concat()),
            )?),
            false => Ok(content),
        }
    }

    /// Converts a canonical content to the form that is sent to the DNS service. Fails if it would not read back
    /// unchanged.
    pub(super) fn sent(&self, rtype: &RecordType, content: &str) -> Result<String, String> {
        if !self.is_plain(rtype) {
            return Ok(content.to_owned());
        }
        let text = String::from_utf8(strings(content)?.concat()).ok();
        let is_clear = |text: &String| !text.is_empty() && !text.trim_start().starts_with('"');
        text.filter(is_clear).ok_or_else(|| {
            format!("{content}: this provider takes texts in UTF-8 that are not empty and do not begin with a quotation mark")
        })
    }

    fn is_plain(&self, rtype: &RecordType) -> bool {
        self.plain_txt && rtype.is("TXT")
    }
}
