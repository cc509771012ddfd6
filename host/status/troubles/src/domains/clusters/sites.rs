//! Finds site names that database clusters use but that are not defined in DNS steering.

use std::collections::{BTreeMap, BTreeSet};

use portolan_shards::ClusterView;
use portolan_types::{Trouble, TroubleKind, message};

use super::nodes;

/// Returns one notice for each site that a cluster names and that is not in `defined`. If no sites are defined at all,
/// any name is accepted.
pub(crate) fn undefined(
    clusters: &BTreeMap<String, ClusterView>,
    defined: &BTreeSet<&str>,
) -> Vec<Trouble> {
    if defined.is_empty() {
        return Vec::new();
    }
    let mut first_users = BTreeMap::new();
    for (name, view) in clusters {
        let sites = nodes(view).flat_map(|node| &node.site).chain(&view.home_site);
        for site in sites.filter(|site| !defined.contains(site.as_str())) {
            first_users.entry(site).or_insert(name);
        }
    }
    let notices = first_users.into_iter().map(|(site, name)| {
        let text = message!("status-cluster-names-site-dns-steering", "cluster {name} names the site {site}, which DNS steering does not have: correct the name, or add the site");
        Trouble::new(TroubleKind::SiteUndefined, site, text)
    });
    notices.collect()
}

#[cfg(test)]
mod tests {
    use super::super::tests::{node, view};
    use super::*;

    #[test]
    fn each_undefined_site_is_one_notice_once_steering_has_sites() {
        let mut view = view(node(None));
        view.shards[0].nodes[0].site = Some("east".into());
        view.home_site = Some("west".into());
        let clusters = ["ns/a", "ns/b"].map(|name| (name.to_owned(), view.clone())).into();
        let found = |defined: &[&str]| {
            let notices = undefined(&clusters, &defined.iter().copied().collect());
            Vec::from_iter(notices.into_iter().map(|it| it.subject))
        };
        assert!(found(&[]).is_empty());
        assert_eq!(found(&["east"]), ["west"]);
        assert_eq!(found(&["north"]), ["east", "west"]);
    }
}
