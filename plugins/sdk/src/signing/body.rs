//! The JSON body of a request.

use serde::Serialize;

/// A JSON object, written field by field. Using `serde_json::Value` would make a plugin's `.wasm` file much larger.
#[derive(Clone, Debug, Default)]
pub struct Body(Vec<u8>);

impl Body {
    /// Adds a field, unless its value is `None`.
    #[must_use]
    pub fn with<T: Serialize + ?Sized>(self, name: &'static str, value: &T) -> Self {
        // Serialization fails only for maps whose keys are not strings, which providers do not send.
        self.field(name, &serde_json::to_vec(value).unwrap_or_default())
    }

    /// Wraps this object in a new object, as its only field `name`.
    #[must_use]
    pub fn within(self, name: &'static str) -> Self {
        Self::default().field(name, &self.to_bytes())
    }

    /// Encodes the JSON object as the bytes of a request body.
    pub fn to_bytes(&self) -> Vec<u8> {
        [b"{", &*self.0, b"}"].concat()
    }

    fn field(mut self, name: &str, json: &[u8]) -> Self {
        if json != b"null" {
            let comma = if self.0.is_empty() { "" } else { "," };
            self.0.extend(format!("{comma}\"{name}\":").bytes());
            self.0.extend(json);
        }
        self
    }
}
