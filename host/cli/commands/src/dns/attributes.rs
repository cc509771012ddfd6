//! The flag that sets provider-specific attributes of DNS records, such as `proxied`.

use clap::Args;
use portolan_dns::{AttributeValue, Attributes};
use serde_json::{Value, json};

#[derive(Debug, Default, Args)]
pub(super) struct AttributeFlags {
    /// An attribute of the records at the provider, such as proxied=true or tags=a:1,b:2; NAME=null leaves it to the provider
    #[arg(long, value_name = "NAME=VALUE", value_parser = attribute)]
    attribute: Vec<(String, AttributeValue)>,
}

fn attribute(text: &str) -> Result<(String, AttributeValue), &'static str> {
    let (name, value) = text.split_once('=').ok_or("write NAME=VALUE, such as proxied=true")?;
    Ok((name.to_owned(), AttributeValue::typed(value)))
}

impl AttributeFlags {
    pub(super) fn all(&self) -> Attributes {
        self.attribute.iter().cloned().collect()
    }

    /// The request field `attributes`, with the DNS record attributes from the flags, such as `proxied`. Its value is
    /// none if no attribute was given.
    pub(super) fn field(&self) -> (&'static str, Option<Value>) {
        ("attributes", (!self.attribute.is_empty()).then(|| json!(self.all())))
    }
}
