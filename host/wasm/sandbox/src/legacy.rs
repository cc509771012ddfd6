//! Support for version 0.1.0 of the plugin interfaces. The imports of that version are the current host functions under
//! their old names, so the same network checks apply. [`crate::records`] and [`crate::migration`] have the older
//! versions of their own types.

use wasmtime::component::{ComponentType, HasSelf, Lift, Linker};

use crate::state::State;
use crate::wit::exports::portolan::dns::provider;
use crate::wit::portolan::plugin::credentials::{
    self, Encoding, Hash, HmacStep, Host as _, Part, Secret,
};
use crate::wit::portolan::plugin::{clock, dns_message, http, log, settings};

macro_rules! link {
    ($linker:ident, $module:ident as $name:literal) => {
        let mut instance = $linker.instance(concat!("portolan:plugin/", $name, "@0.1.0"))?;
        $module::add_to_linker_instance::<_, HasSelf<State>>(&mut instance, |state| state)?;
    };
}

/// Links version 0.1.0 of the log interface, which every plugin may import.
pub(crate) fn link_log(linker: &mut Linker<State>) -> wasmtime::Result<()> {
    link!(linker, log as "log");
    Ok(())
}

/// Adds version 0.1.0 of the clock, DNS, HTTP, settings and credentials interfaces to the linker. Not for the linker of
/// policy plugins, which must not reach the outside world.
pub(crate) fn link_outside(linker: &mut Linker<State>) -> wasmtime::Result<()> {
    link!(linker, clock as "clock");
    link!(linker, dns_message as "dns-message");
    link!(linker, http as "http");
    link!(linker, settings as "settings");
    let mut credentials = linker.instance("portolan:plugin/credentials@0.1.0")?;
    credentials.func_wrap("names", |mut store, ()| Ok((store.data_mut().names(),)))?;
    credentials.func_wrap("hmac", |mut store, (chain,): (HmacChain,)| {
        Ok((store.data_mut().hmac(chain.into()),))
    })
}

#[derive(Clone, Copy, ComponentType, Lift)]
#[component(enum)]
#[repr(u8)]
#[allow(dead_code, reason = "plugins make its values")]
enum Algorithm {
    #[component(name = "hmac-sha1")]
    Sha1,
    #[component(name = "hmac-sha256")]
    Sha256,
}

/// A chain of HMACs that signs a request, as defined in version 0.1.0 of the plugin interface. That version has a
/// single credential and no encodings.
#[derive(ComponentType, Lift)]
#[component(record)]
struct HmacChain {
    credential: String,
    algorithm: Algorithm,
    prefix: String,
    suffix: String,
    steps: Vec<Vec<u8>>,
}

impl From<HmacChain> for credentials::HmacChain {
    fn from(old: HmacChain) -> Self {
        let (name, encoding) = (old.credential, Encoding::Raw);
        let secret = Part::Secret(Secret { name, encoding });
        let step = |message| HmacStep { message: vec![Part::Bytes(message)], encoding };
        Self {
            hash: match old.algorithm {
                Algorithm::Sha1 => Hash::Sha1,
                Algorithm::Sha256 => Hash::Sha256,
            },
            key: vec![Part::Text(old.prefix), secret, Part::Text(old.suffix)],
            steps: old.steps.into_iter().map(step).collect(),
        }
    }
}

/// A provider's capabilities in interface version 0.1.0, which also repeat the manifest's hosts.
#[derive(ComponentType, Lift)]
#[component(record)]
pub(crate) struct Caps {
    features: provider::Features,
    #[component(name = "record-types")]
    record_types: Vec<String>,
    #[component(name = "max-values")]
    max_values: u32,
    #[component(name = "changes-per-call")]
    changes_per_call: u32,
    #[component(name = "settle-ms")]
    settle_ms: u32,
    #[component(name = "hosts")]
    _hosts: Vec<String>,
}

impl From<Caps> for provider::Caps {
    fn from(old: Caps) -> Self {
        Self {
            features: old.features,
            record_types: old.record_types,
            max_values: old.max_values,
            changes_per_call: old.changes_per_call,
            settle_ms: old.settle_ms,
        }
    }
}
