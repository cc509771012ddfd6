//! Lists shards, nodes or other items across one cluster, one namespace or all clusters.

use portolan_access::{Rule, Scope, Verb};
use portolan_api_types::client::{CallError, Reply};
use portolan_api_types::{Call, access, clusters as api};
use portolan_shards::{ClusterRef, Name};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::{ClientError, Session};

/// The argument that limits a list to one cluster or one namespace.
#[derive(Debug, clap::Args)]
pub struct ClusterFilter {
    /// Only this cluster, or those of this namespace [default: all clusters]
    #[arg(value_name = "NS[/NAME]", value_parser = Place::parse)]
    place: Option<Place>,
}

#[derive(Debug, Clone, PartialEq)]
enum Place {
    Namespace(Name),
    Cluster(ClusterRef),
}

/// The name of each cluster, with the items listed for it, such as shards or nodes. The name is empty if the user asked
/// for a single cluster.
pub(super) type PerCluster<T> = Vec<(String, Vec<T>)>;

impl Place {
    fn parse(text: &str) -> Result<Self, String> {
        let place = match text.contains('/') {
            true => text.parse().map(Self::Cluster),
            false => text.parse().map(Self::Namespace),
        };
        place.map_err(|error| error.to_string())
    }
}

impl ClusterFilter {
    pub(super) const ALL: Self = Self { place: None };

    /// The cluster that the filter names, if it names a single cluster.
    pub(super) fn one(&self) -> Option<&ClusterRef> {
        match &self.place {
            Some(Place::Cluster(cluster)) => Some(cluster),
            _ => None,
        }
    }

    /// The clusters that match the filter, sorted by name.
    pub(super) async fn clusters(&self, session: &Session) -> Result<Vec<ClusterRef>, CallError> {
        let places = match &self.place {
            Some(place) => vec![place.clone()],
            None => all_places(session).await?,
        };
        let mut clusters = Vec::new();
        for place in places {
            match place {
                Place::Cluster(cluster) => clusters.push(cluster),
                Place::Namespace(namespace) => {
                    let names = match session.fetch(api::clusters(&namespace)).await {
                        Err(error) if error.status() == Some(404) && self.place.is_none() => {
                            continue;
                        }
                        names => names?.data.clusters,
                    };
                    let names = names.iter().filter_map(|name| name.parse().ok());
                    clusters.extend(
                        names.map(|cluster| ClusterRef { namespace: namespace.clone(), cluster }),
                    );
                }
            }
        }
        clusters.sort_by_key(ToString::to_string);
        clusters.dedup();
        Ok(clusters)
    }

    /// Makes `call` for each matching cluster, and collects the array `field` from each answer.
    pub(super) async fn gather<A>(
        &self,
        session: &Session,
        call: fn(&ClusterRef) -> Call<A>,
        field: &str,
    ) -> Result<PerCluster<Value>, CallError> {
        let mut all = Vec::new();
        for cluster in self.clusters(session).await? {
            let reply = match session.api.call(call(&cluster)).await {
                // Skip a cluster that answers 404: it was deleted after the list of clusters was read.
                Err(error) if error.status() == Some(404) && self.one().is_none() => continue,
                reply => reply?,
            };
            let items = reply.json()["data"][field].as_array().cloned();
            let name = self.one().map_or(cluster.to_string(), |_| String::new());
            all.push((name, items.unwrap_or_default()));
        }
        Ok(all)
    }
}

/// All clusters that the caller may read, in order.
pub(crate) async fn all_clusters(session: &Session) -> Result<Vec<ClusterRef>, CallError> {
    ClusterFilter::ALL.clusters(session).await
}

/// Lists all namespaces. If the caller's role may not list them, returns the namespaces and clusters that its rules
/// name.
async fn all_places(session: &Session) -> Result<Vec<Place>, CallError> {
    match session.fetch(api::namespaces()).await {
        Ok(all) => {
            let names = all.data.namespaces.into_iter();
            Ok(names.filter_map(|name| Place::parse(&name).ok()).collect())
        }
        Err(refusal) if refusal.status() == Some(403) => {
            let me = session.fetch(access::me()).await.ok();
            me.and_then(|me| readable(&me.rules)).ok_or(refusal)
        }
        Err(error) => Err(error),
    }
}

/// The namespaces and clusters that a role's permission `rules` let a client read. `None` if the rules name no cluster,
/// or contain a wildcard that cannot be expanded without listing all clusters.
fn readable(rules: &[Rule]) -> Option<Vec<Place>> {
    let reads = |rule: &&Rule| rule.scope == Scope::Shards && rule.verbs.contains(&Verb::Read);
    let patterns = rules.iter().filter(reads).flat_map(|rule| &rule.only);
    let place = |text: String| Place::parse(text.strip_suffix("/*").unwrap_or(&text)).ok();
    let places: Vec<Place> = patterns.map(|it| place(it.to_string())).collect::<Option<_>>()?;
    (!places.is_empty()).then_some(places)
}

/// Prints the items of all clusters, formatted by `text`. With `--json`, prints one array named `field`, where each
/// item has a `cluster` unless a single cluster was requested.
pub(super) fn print_all<T: DeserializeOwned>(
    session: &Session,
    field: &str,
    all: PerCluster<Value>,
    text: impl FnOnce(PerCluster<T>) -> String,
) -> Result<(), ClientError> {
    if !session.json() {
        return session.print(&Reply::from(json!(all)), text);
    }
    let mut items = Vec::new();
    for (cluster, own) in all {
        items.extend(own.into_iter().map(|item| match cluster.is_empty() {
            true => item,
            false => with_field(item, "cluster", cluster.as_str().into()),
        }));
    }
    session.show_json(&json!({field: items}))
}

/// Adds a field to a JSON object.
pub(super) fn with_field(mut item: Value, name: &str, value: Value) -> Value {
    if let Some(fields) = item.as_object_mut() {
        fields.insert(name.to_owned(), value);
    }
    item
}

/// Flattens the per-cluster lists: yields each item with the name of its cluster and its index in that cluster's list.
pub(super) fn each<T>(all: &[(String, Vec<T>)]) -> impl Iterator<Item = (&String, usize, &T)> {
    all.iter().flat_map(|(cluster, items)| {
        let items = items.iter().enumerate();
        items.map(move |(index, item)| (cluster, index, item))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limited_role_lists_what_its_rules_name() {
        let places =
            |rules: &[&str]| readable(&Vec::from_iter(rules.iter().map(|it| it.parse().unwrap())));
        let named = ["shop", "mail/queue"].map(|it| Place::parse(it).unwrap());
        let rules = ["shards:read:shop/*", "shards:read:mail/queue", "shards:write:a/b"];
        assert_eq!(places(&rules), Some(named.into()));
        assert_eq!(places(&["shards:read:shop/*", "shards:read:m*"]), None);
        assert_eq!(places(&["dns:read"]), None);
    }
}
