//! Resources: named documents that a client lists, reads, replaces and deletes, such as sites and webhooks.
//!
//! Each resource is declared once. The client's calls, the server's routes and the command line's commands are all
//! derived from that declaration.

use std::borrow::Cow;
use std::marker::PhantomData;

use http::Method;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::Call;

/// A kind of resource in the REST API, such as sites. Each resource is a document that is identified by its name.
pub trait Resource: 'static {
    /// The word for one such resource in messages and in the API's description, such as `site`.
    const NOUN: &str;
    /// The path of the collection of these resources.
    const PATH: &str;
    /// The name of the path parameter that identifies one resource, in the API's description.
    const KEY: &str;

    /// The body of a request that creates or replaces the resource.
    type Spec: JsonSchema;
    /// The resource as responses show it.
    type View: Payload;
    /// The response that lists all resources of this kind.
    type List: Payload + From<Vec<Self::View>>;
    /// The query of a request that creates or changes the resource.
    type PutOptions: Payload + Copy + Default;
    /// The query of a request that deletes the resource.
    type DeleteOptions: Payload + Copy + Default;

    /// The path of the resource with this name.
    fn path(name: &str) -> String {
        format!("{}/{}", Self::PATH, segment(name))
    }

    /// Lists all resources of this kind.
    fn list() -> Call<Self::List> {
        Call::new(Method::GET, Self::PATH)
    }

    /// Reads a resource, with its `ETag`.
    fn get(name: &str) -> Call<Self::View> {
        Call::new(Method::GET, Self::path(name))
    }

    /// Creates or replaces a resource. `document` is a [`Self::Spec`] or an edited [`Self::View`]. It is untyped JSON,
    /// so that fields from a later release are sent back unchanged.
    fn put(name: &str, document: &Value, options: Self::PutOptions) -> Call<Self::View> {
        Call::new(Method::PUT, with_query(&Self::path(name), &options)).with(document)
    }

    /// Deletes a resource.
    fn delete(name: &str, options: Self::DeleteOptions) -> Call<()> {
        Call::new(Method::DELETE, with_query(&Self::path(name), &options))
    }
}

/// A type that is sent between the API's server and its clients.
pub trait Payload: Serialize + DeserializeOwned + JsonSchema + Send + Sync + 'static {}

impl<T: Serialize + DeserializeOwned + JsonSchema + Send + Sync + 'static> Payload for T {}

/// Declares an answer whose only field is a list. The text after `as` is the name of its schema.
macro_rules! list {
    ($(#[$doc:meta])* $list:ident as $schema:literal { $field:ident: [$item:ty] }) => {
        $(#[$doc])*
        #[derive(Debug, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
        #[schemars(rename = $schema)]
        pub struct $list {
            pub $field: Vec<$item>,
        }

        impl From<Vec<$item>> for $list {
            fn from($field: Vec<$item>) -> Self {
                Self { $field }
            }
        }
    };
}

/// Declares a [`Resource`], and the answer that lists it.
macro_rules! resource {
    (
        $(#[$doc:meta])*
        $resource:ident: $noun:literal at $path:literal by $key:literal,
        list: $list:ident as $schema:literal { $field:ident: [$view:ty] },
        put: $spec:ty, $put:ty,
        delete: $delete:ty,
    ) => {
        $(#[$doc])*
        pub struct $resource;

        impl $crate::resource::Resource for $resource {
            const NOUN: &str = $noun;
            const PATH: &str = $path;
            const KEY: &str = $key;
            type Spec = $spec;
            type View = $view;
            type List = $list;
            type PutOptions = $put;
            type DeleteOptions = $delete;
        }

        $crate::resource::list! { $(#[$doc])* $list as $schema { $field: [$view] } }
    };
}

pub(crate) use {list, resource};

/// The schema of a `T` that may leave out its `name`, because the path has it.
pub struct NamedByPath<T>(PhantomData<T>);

impl<T: JsonSchema> JsonSchema for NamedByPath<T> {
    fn schema_name() -> Cow<'static, str> {
        T::schema_name()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let mut schema = T::json_schema(generator);
        if let Some(Value::Array(required)) = schema.get_mut("required") {
            required.retain(|field| field != "name");
        }
        schema
    }
}

/// The query of a request that has no options. The server ignores what a client sends in it.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
pub struct NoOptions {}

/// The query of a request that can be forced.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Force {
    /// `?force=true` makes a change that is otherwise refused because something depends on the resource.
    pub force: bool,
}

/// All characters but the unreserved ones of RFC 3986.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// Percent-encodes a name, which may be in any language, for use as one path segment or one query value.
pub fn segment(name: &str) -> String {
    utf8_percent_encode(name, RESERVED).to_string()
}

/// Appends the fields of `options` to a path as its query. Fields that are `None` or false are omitted.
pub(crate) fn with_query(path: &str, options: &impl Serialize) -> String {
    let options = json!(options);
    let fields = options.as_object().into_iter().flatten();
    let pairs = fields.filter_map(|(name, value)| match value {
        Value::Null | Value::Bool(false) => None,
        Value::String(text) => Some(format!("{name}={}", segment(text))),
        other => Some(format!("{name}={other}")),
    });
    match Vec::from_iter(pairs).join("&").as_str() {
        "" => path.to_owned(),
        query => format!("{path}?{query}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_stays_one_segment() {
        assert_eq!(segment("shop-1.example_~"), "shop-1.example_~");
        assert_eq!(segment("a?b#c%/é"), "a%3Fb%23c%25%2F%C3%A9");
    }

    #[test]
    fn a_query_has_only_the_options_that_are_set() {
        let options = json!({"a": true, "b": false, "c": null, "d": "x&y"});
        assert_eq!(with_query("/p", &options), "/p?a=true&d=x%26y");
        assert_eq!(with_query("/p", &NoOptions {}), "/p");
    }
}
