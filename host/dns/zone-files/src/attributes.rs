//! Drops the record attributes of an imported file that the zone's providers do not support.

use std::collections::BTreeSet;

use portolan_dns::{AttributeSchema, AttributeSchemas};
use portolan_types::message;

use crate::file_records::FileRecords;

impl FileRecords {
    /// Drops the attributes that `schemas` does not allow. A lost attribute that changes what clients get, such as
    /// `proxied`, is noted for each record. Any other is noted only once.
    pub(crate) fn fit_attributes(&mut self, schemas: &AttributeSchemas) {
        let mut noted = BTreeSet::new();
        for (key, it) in &mut self.sets {
            let limits = it.set.attributes.check().map_err(|error| error.message);
            it.set.attributes.0.retain(|name, value| {
                let fitting = AttributeSchema::fit(schemas, &key.rtype, name, value).map(drop);
                let Err(reason) =
                    (if name == "proxied" { fitting } else { limits.clone().and(fitting) })
                else {
                    return true;
                };
                let lost = match name.as_str() {
                    _ if !value.is_set() => None,
                    "proxied" => Some(message!(
                        "import-proxied-cloudflare",
                        "was proxied by Cloudflare; the import does not keep that, \
                         and without the proxy clients get its value itself"
                    )),
                    "flatten_cname" => Some(message!(
                        "import-flattened-cloudflare",
                        "was flattened by Cloudflare; it is a plain CNAME now"
                    )),
                    _ => {
                        self.left_out
                            .extend(noted.insert(reason.clone()).then(|| it.place.note(reason)));
                        None
                    }
                };
                self.notes.extend(lost.map(|lost| it.place.note(message!("{key} {lost}"))));
                false
            });
        }
    }
}
