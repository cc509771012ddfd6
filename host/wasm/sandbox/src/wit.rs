//! Types and imports generated from `wit/`. Exports are called by name: see [`crate::exports`].

#![allow(unreachable_pub, clippy::all)]

wasmtime::component::bindgen!({
    path: "../../../wit/dns-0.3.0",
    world: "portolan:dns/dns-provider",
    imports: {
        "portolan:plugin/http.send": async,
        "portolan:plugin/http.send-parts": async,
        "portolan:plugin/dns-message.exchange": async,
        "portolan:plugin/dns-message.transfer": async,
        "portolan:plugin/clock.sleep": async,
    },
    additional_derives: [PartialEq],
});

/// Generated bindings for the WIT world of plugins that decide on slot migrations between shards.
pub mod migration {
    wasmtime::component::bindgen!({
        path: "../../../wit/migration-0.3.0",
        world: "portolan:migration/migration-policy",
        with: { "portolan:plugin/log": super::portolan::plugin::log },
        additional_derives: [PartialEq, serde::Serialize, serde::Deserialize],
    });
}

/// The WIT world of DNS providers that manage individual records instead of record sets.
pub mod records {
    wasmtime::component::bindgen!({
        path: "../../../wit/records-0.4.0",
        world: "portolan:records/records-provider",
        with: { "portolan:plugin": super::portolan::plugin },
        require_store_data_send: true,
    });
}
