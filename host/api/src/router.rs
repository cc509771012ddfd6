//! The table of routes.

use std::sync::Arc;

use axum::Router;
use axum::routing::any;
use http::{Method, StatusCode, Uri};
use portolan_access::{Scope, Verb};

use crate::form::Form;
use crate::guard::Guard;
use crate::methods::{Methods, delete, get, patch, post, put};
use crate::middleware::Middleware;
use crate::{
    ApiError, ApiState, access, cluster, dns, health, invitations, key, kv, members, metrics,
    peers, plugins, raft_peers, shards, snapshot, status, tls, v1,
};

/// One method of one route.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RouteMethod {
    /// The path, with its parameters: `/api/v1/plugins/{name}`.
    pub template: &'static str,
    /// The HTTP method.
    pub method: Method,
    /// The part of the API that it belongs to.
    pub scope: Scope,
    /// What it does there.
    pub verb: Verb,
}

/// All methods of all routes, in the order of the table.
pub fn routes() -> Vec<RouteMethod> {
    let of_route = |route: Route| {
        let Route {
            template, scope, ..
        } = route;
        let verbs = route.methods.verbs.into_iter();
        verbs.map(move |(method, verb)| RouteMethod {
            template,
            method,
            scope,
            verb,
        })
    };
    table().0.into_iter().flat_map(of_route).collect()
}

/// All routes over one daemon. Each gets its middleware.
pub fn router(state: Arc<ApiState>) -> Router {
    let mut router = Router::new();
    for route in table().0 {
        let template = route.template;
        let guard = Guard::new(&state, route.scope, template, &route.methods);
        let metrics = state.http.route(template);
        let middleware = Middleware::new(guard, Form::of(template), metrics);
        let handlers = route.methods.handlers.fallback(wrong_method);
        router = router.route(template, handlers.layer(middleware));
    }
    // All other paths count as one route.
    let metrics = state.http.route("unknown");
    let middleware = Middleware::new(Guard::public(&state), Form::Native, metrics);
    router
        .fallback_service(any(no_such_route).layer(middleware).with_state(()))
        .with_state(state)
}

/// The table. A route cannot be added without its scope.
struct Routes(Vec<Route>);

struct Route {
    template: &'static str,
    scope: Scope,
    methods: Methods,
}

impl Routes {
    fn add(mut self, template: &'static str, scope: Scope, methods: Methods) -> Self {
        self.0.push(Route {
            template,
            scope,
            methods,
        });
        self
    }
}

fn table() -> Routes {
    let routes = Routes(Vec::new())
        .add("/", Scope::Public, get(health::root))
        .add("/v1", Scope::Public, get(health::root))
        .add("/v1/", Scope::Public, get(health::root))
        .add(
            "/v1/badge",
            Scope::Status,
            get(v1::badge).that_can_be_public(),
        )
        .add(
            "/v1/status",
            Scope::Status,
            get(v1::status).that_can_be_public(),
        )
        // Public, because their handlers check the secret in the request.
        .add(
            "/v1/getClusterInfo",
            Scope::Public,
            post(v1::get_cluster_info).that_reads(),
        )
        .add(
            "/v1/updateClusterInfo",
            Scope::Public,
            post(v1::update_cluster_info),
        )
        .add("/healthz", Scope::Public, get(health::healthz))
        .add("/readyz", Scope::Public, get(health::readyz))
        .add("/metrics", Scope::Metrics, get(metrics::by_accept))
        .add("/raft/metrics", Scope::Metrics, get(metrics::raft))
        .add("/raft/peer", Scope::Peers, get(peers::upgrade))
        .add("/write", Scope::Keys, post(kv::write))
        .add("/read", Scope::Keys, post(kv::read).that_reads())
        .add("/read-all", Scope::Keys, get(kv::read_all))
        .add("/add-learner", Scope::Members, post(cluster::add_learner))
        .add(
            "/change-membership",
            Scope::Members,
            post(cluster::change_membership),
        )
        .add(
            "/api/v1/raft/peers",
            Scope::Members,
            get(raft_peers::list).post(raft_peers::change),
        )
        .add("/api/v1/status", Scope::Status, get(status::show))
        .add("/api/v1/snapshot", Scope::Backup, get(snapshot::show))
        .add("/api/v1/key", Scope::Backup, get(key::show))
        .add("/api/v1/key/rotate", Scope::Backup, post(key::rotate))
        .add("/api/v1/tls", Scope::Members, get(tls::show))
        .add("/api/v1/tls/rotate", Scope::Members, post(tls::rotate))
        .add("/api/v1/plugins", Scope::Plugins, get(plugins::list))
        .add(
            "/api/v1/plugins/{name}",
            Scope::Plugins,
            get(plugins::one)
                .put(plugins::install)
                .delete(plugins::remove),
        )
        .add(
            "/api/v1/plugins/{name}/log",
            Scope::Plugins,
            get(plugins::log),
        )
        .add(
            "/api/v1/plugins/{name}/accept",
            Scope::Plugins,
            post(plugins::accept),
        )
        .add(
            "/api/v1/plugins/{name}/rollback",
            Scope::Plugins,
            post(plugins::roll_back),
        );
    sharded_clusters(steering(tokens(group(routes))))
}

fn group(routes: Routes) -> Routes {
    routes
        .add(
            "/api/v1/members",
            Scope::Members,
            get(members::list).post(members::add),
        )
        .add(
            "/api/v1/members/invitations",
            Scope::Members,
            post(invitations::create),
        )
        // Public, because their handlers check the secret in the request.
        .add(
            "/api/v1/members/join",
            Scope::Public,
            post(invitations::join),
        )
        .add(
            "/api/v1/members/welcome",
            Scope::Public,
            post(invitations::welcome),
        )
        .add(
            "/api/v1/members/transfer",
            Scope::Members,
            post(members::transfer),
        )
        .add(
            "/api/v1/members/{id}",
            Scope::Members,
            delete(members::remove),
        )
        .add(
            "/api/v1/members/{id}/address",
            Scope::Members,
            put(members::set_address),
        )
        .add(
            "/api/v1/members/{id}/promote",
            Scope::Members,
            post(members::promote),
        )
        .add(
            "/api/v1/members/{id}/demote",
            Scope::Members,
            post(members::demote),
        )
        .add(
            "/api/v1/members/{id}/transfer",
            Scope::Members,
            post(members::transfer_to),
        )
}

fn tokens(routes: Routes) -> Routes {
    routes
        .add("/api/v1/access/me", Scope::Own, get(access::me))
        .add(
            "/api/v1/access/tokens",
            Scope::Access,
            get(access::tokens).post(access::create_token),
        )
        .add(
            "/api/v1/access/tokens/{name}",
            Scope::Access,
            delete(access::revoke_token),
        )
        .add("/api/v1/access/roles", Scope::Access, get(access::roles))
        .add(
            "/api/v1/access/roles/{name}",
            Scope::Access,
            put(access::set_role).delete(access::delete_role),
        )
        .add("/api/v1/audit", Scope::Audit, get(access::audit::list))
}

fn steering(routes: Routes) -> Routes {
    routes
        .add("/api/v1/dns/providers", Scope::Dns, get(dns::providers))
        .add(
            "/api/v1/dns/providers/{name}",
            Scope::Dns,
            get(dns::provider)
                .put(dns::put_provider)
                .patch(dns::patch_provider)
                .delete(dns::delete_provider),
        )
        .add(
            "/api/v1/dns/providers/{name}/check",
            Scope::Dns,
            post(dns::check_provider),
        )
        .add(
            "/api/v1/dns/zones/{zone}",
            Scope::Dns,
            delete(dns::remove_zone),
        )
        .add(
            "/api/v1/dns/zones/{zone}/records",
            Scope::Dns,
            get(dns::records).put(dns::put_records),
        )
        .add(
            "/api/v1/dns/zones/{zone}/history",
            Scope::Dns,
            get(dns::history),
        )
        .add("/api/v1/dns/plan", Scope::Dns, get(dns::plan).of_one_zone())
        .add("/api/v1/dns/status", Scope::Dns, get(dns::status))
        .add("/api/v1/dns/zones", Scope::Dns, get(dns::zones))
        .add("/api/v1/dns/history", Scope::Dns, get(dns::histories))
        .add(
            "/api/v1/dns/apply",
            Scope::Dns,
            post(dns::apply).of_one_zone(),
        )
        .add("/api/v1/dns/sites", Scope::Dns, get(dns::sites::list))
        .add(
            "/api/v1/dns/sites/{code}",
            Scope::Dns,
            get(dns::sites::one)
                .put(dns::sites::put)
                .patch(dns::sites::patch)
                .delete(dns::sites::delete),
        )
        .add(
            "/api/v1/dns/sites/{code}/drain",
            Scope::Dns,
            post(dns::sites::drain),
        )
        .add(
            "/api/v1/dns/sites/{code}/resume",
            Scope::Dns,
            post(dns::sites::resume),
        )
        .add(
            "/api/v1/dns/sites/{code}/force",
            Scope::Dns,
            post(dns::sites::force),
        )
        .add("/api/v1/dns/services", Scope::Dns, get(dns::services::list))
        .add(
            "/api/v1/dns/services/{name}",
            Scope::Dns,
            get(dns::services::one)
                .put(dns::services::put)
                .patch(dns::services::patch)
                .delete(dns::services::delete),
        )
        .add("/api/v1/dns/webhooks", Scope::Dns, get(dns::webhooks::list))
        .add(
            "/api/v1/dns/webhooks/{name}",
            Scope::Dns,
            get(dns::webhooks::one)
                .put(dns::webhooks::put)
                .delete(dns::webhooks::delete),
        )
        .add(
            "/api/v1/dns/webhooks/{name}/test",
            Scope::Dns,
            post(dns::webhooks::test),
        )
        .add("/api/v1/dns/survivor", Scope::Dns, get(dns::survivor::list))
        .add("/api/v1/dns/events", Scope::Dns, get(dns::events::events))
}

fn sharded_clusters(routes: Routes) -> Routes {
    routes
        .add(
            "/api/v1/controller/leader",
            Scope::Status,
            get(shards::leader),
        )
        .add(
            "/api/v1/namespaces",
            Scope::Shards,
            get(shards::namespaces).post(shards::create_namespace),
        )
        .add(
            "/api/v1/namespaces/{namespace}",
            Scope::Shards,
            delete(shards::delete_namespace),
        )
        .add(
            "/api/v1/namespaces/{namespace}/clusters",
            Scope::Shards,
            get(shards::clusters).post(shards::create_cluster),
        )
        .add(
            "/api/v1/namespaces/{namespace}/clusters/{cluster}",
            Scope::Shards,
            get(shards::cluster).delete(shards::delete_cluster),
        )
        .add(
            "/api/v1/namespaces/{namespace}/clusters/{cluster}/import",
            Scope::Shards,
            post(shards::import_cluster),
        )
        .add(
            "/api/v1/namespaces/{namespace}/clusters/{cluster}/sync",
            Scope::Shards,
            post(shards::sync),
        )
        .add(
            "/api/v1/namespaces/{namespace}/clusters/{cluster}/settings",
            Scope::Shards,
            get(shards::settings).put(shards::put_settings),
        )
        .add(
            "/api/v1/namespaces/{namespace}/clusters/{cluster}/password",
            Scope::Shards,
            put(shards::put_password),
        )
        .add(
            "/api/v1/namespaces/{namespace}/clusters/{cluster}/rebalance",
            Scope::Shards,
            post(shards::rebalance),
        )
        .add(
            "/api/v1/namespaces/{namespace}/clusters/{cluster}/automatic",
            Scope::Shards,
            get(shards::automatic)
                .put(shards::put_automatic)
                .delete(shards::delete_automatic),
        )
        .add(
            "/api/v1/namespaces/{namespace}/clusters/{cluster}/plans",
            Scope::Shards,
            get(shards::plans),
        )
        .add(
            "/api/v1/namespaces/{namespace}/clusters/{cluster}/plans/{id}",
            Scope::Shards,
            get(shards::plan),
        )
        .add(
            "/api/v1/namespaces/{namespace}/clusters/{cluster}/plans/{id}/apply",
            Scope::Shards,
            post(shards::apply),
        )
        .add(
            "/api/v1/namespaces/{namespace}/clusters/{cluster}/plans/{id}/explain",
            Scope::Shards,
            get(shards::explain),
        )
        .add(
            "/api/v1/namespaces/{namespace}/clusters/{cluster}/nodes/{id}",
            Scope::Shards,
            patch(shards::change_node),
        )
        .add(
            "/api/v1/namespaces/{namespace}/clusters/{cluster}/shards",
            Scope::Shards,
            get(shards::shards).post(shards::create_shard),
        )
        .add(
            "/api/v1/namespaces/{namespace}/clusters/{cluster}/shards/{shard}",
            Scope::Shards,
            get(shards::shard)
                .patch(shards::change_shard)
                .delete(shards::delete_shard),
        )
        .add(
            "/api/v1/namespaces/{namespace}/clusters/{cluster}/migrate",
            Scope::Shards,
            post(shards::migrate),
        )
        .add(
            "/api/v1/namespaces/{namespace}/clusters/{cluster}/migrations",
            Scope::Shards,
            get(shards::migrations),
        )
        .add(
            "/api/v1/namespaces/{namespace}/clusters/{cluster}/migrations/{id}/{action}",
            Scope::Shards,
            post(shards::change_migration),
        )
        .add(
            "/api/v1/namespaces/{namespace}/clusters/{cluster}/events",
            Scope::Shards,
            get(shards::events),
        )
        .add(
            "/api/v1/namespaces/{namespace}/clusters/{cluster}/shards/{shard}/failover",
            Scope::Shards,
            post(shards::failover),
        )
        .add(
            "/api/v1/namespaces/{namespace}/clusters/{cluster}/shards/{shard}/nodes",
            Scope::Shards,
            get(shards::nodes).post(shards::create_node),
        )
        .add(
            "/api/v1/namespaces/{namespace}/clusters/{cluster}/shards/{shard}/nodes/{id}",
            Scope::Shards,
            delete(shards::delete_node),
        )
}

async fn wrong_method(method: Method, uri: Uri) -> ApiError {
    ApiError::new(
        StatusCode::METHOD_NOT_ALLOWED,
        "method_not_allowed",
        format!(
            "{} does not support {method}; the Allow header lists the methods that it supports",
            uri.path()
        ),
    )
}

async fn no_such_route(method: Method, uri: Uri) -> ApiError {
    ApiError::not_found(format!("there is nothing at {method} {}", uri.path()))
}
