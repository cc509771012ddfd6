//! Names of namespaces and clusters, validated where they enter the system.

use std::fmt;
use std::str::FromStr;

use portolan_engine::InvalidName;
use portolan_types::message;
use serde::{Deserialize, Serialize};

/// The maximum length of a namespace's or a cluster's name.
const MAX_NAME: usize = 128;

/// The name of a namespace or a cluster: letters, digits, `-`, `_` and `.`, 1 to 128 of them.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Name(String);

impl Name {
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for Name {
    type Err = InvalidName;

    fn from_str(text: &str) -> Result<Self, InvalidName> {
        let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
        if text.is_empty() {
            return Err(InvalidName(message!(
                "cluster-name-must-not-empty",
                "a name must not be empty"
            )));
        }
        if text.len() > MAX_NAME || !text.chars().all(allowed) || text.starts_with('.') {
            return Err(InvalidName(message!(
                "cluster-not-name",
                "{text:?} is not a name: use letters, digits, `-`, `_` and `.`, not `.` at the beginning, at \
                 most {MAX_NAME} of them"
            )));
        }
        Ok(Self(text.to_owned()))
    }
}

impl TryFrom<String> for Name {
    type Error = InvalidName;

    fn try_from(text: String) -> Result<Self, InvalidName> {
        text.parse()
    }
}

impl From<Name> for String {
    fn from(name: Name) -> String {
        name.0
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Names a cluster; written as `namespace/cluster`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ClusterRef {
    pub namespace: Name,
    /// The name of the cluster within its namespace.
    pub cluster: Name,
}

impl fmt::Display for ClusterRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.cluster)
    }
}

impl FromStr for ClusterRef {
    type Err = InvalidName;

    fn from_str(text: &str) -> Result<Self, InvalidName> {
        let (namespace, cluster) = text.split_once('/').ok_or_else(|| {
            InvalidName(message!(
                "cluster-write-namespace-namespace-not",
                "write the namespace and the cluster as NAMESPACE/CLUSTER, not {text:?}"
            ))
        })?;
        Ok(Self { namespace: namespace.parse()?, cluster: cluster.parse()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_is_named_by_two_parts() {
        let name: ClusterRef = "shop/cart".parse().unwrap();
        assert_eq!(name.to_string(), "shop/cart");
        for wrong in ["cart", "shop/", "/cart", "shop/cart/0", "shop/..", "a b/c"] {
            assert!(wrong.parse::<ClusterRef>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn names_allow_only_letters_digits_and_a_few_marks() {
        for good in ["a", "test-ns", "A.b_c-1"] {
            assert_eq!(good.parse::<Name>().unwrap().as_str(), good);
        }
        let long = "x".repeat(MAX_NAME + 1);
        for bad in ["", "a/b", "a b", "é", ".", "..", &long] {
            assert!(bad.parse::<Name>().is_err(), "{bad}");
        }
    }
}
