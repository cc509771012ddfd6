//! Contents as a service has them.

use portolan_rdata::{quote, strings};
use portolan_types::Message;

use super::service::Description;
use crate::content::canonical;
use crate::names::RecordType;

impl Description {
    /// The canonical form of a content once the service has it. Plain text has no boundaries between its strings.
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

    /// A canonical content as it is sent, or why it would not read back.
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
