//! All errors of loading and calling plugins. Each text says what an operator needs to know.

mod guard_notes;
mod own;

use std::time::Duration;

use portolan_types::{Message, ToMessage, message};

pub use self::own::{PolicyError, ProviderError};
use crate::{PluginKind, SignatureError};

/// Why a component was not accepted as a plugin.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, ToMessage)]
pub enum LoadError {
    /// The file could not be read.
    #[error("cannot read {path}: {reason}")]
    #[message("plugin-cannot-read")]
    Read {
        /// The path of the plugin file that cannot be read.
        path: String,
        /// The operating system's error.
        reason: Message,
    },
    /// The component is larger than `SandboxOptions::component_bytes`.
    #[error("the component has {size} bytes, more than the limit of {limit} (`component_bytes`)")]
    #[message("plugin-component-bytes-more-than-limit")]
    TooLarge {
        /// The component's size in bytes.
        size: usize,
        /// The largest allowed size of a plugin component, in bytes.
        limit: usize,
    },
    /// The file is not a WebAssembly component.
    #[error("not a WebAssembly component: {0}")]
    #[message("plugin-not-webassembly-component", reason)]
    NotAComponent(Message),
    /// The component imports an interface that no plugin gets.
    #[error(
        "it imports `{import}`, which this daemon does not offer; the nearest that it offers is `{nearest}`"
    )]
    #[message("plugin-imports-daemon-not-offer")]
    UnknownImport {
        /// The name of the imported interface.
        import: String,
        /// The supported interface with the most similar name.
        nearest: String,
    },
    /// The component imports an interface that plugins of its kind do not get.
    #[error(
        "it imports `{import}`, which a {kind} does not get: {reason}; it may import {offered}"
    )]
    #[message("plugin-imports-not-get")]
    ForbiddenImport {
        /// The name of the imported interface.
        import: String,
        /// The kind of the plugin.
        kind: PluginKind,
        /// Why the import is forbidden, and what to use instead.
        reason: Message,
        /// The interfaces that this kind of plugin may import.
        offered: &'static str,
    },
    /// The component exports no interface that this daemon can call.
    #[error(
        "it exports no known interface (it exports {found}); a DNS provider exports `portolan:dns/provider@0.3.0` or `portolan:records/records@0.4.0`, a migration policy `portolan:migration/policy@0.3.0`, a steering policy `portolan:steering/policy@0.1.0`, a notifier `portolan:notify/notify@0.1.0`, a site resource `portolan:site/control@0.1.0`"
    )]
    #[message("plugin-exports-no-known-interface-exports")]
    UnknownWorld {
        /// The interfaces that the component exports.
        found: String,
    },
    /// The component is built for an earlier version of its world, or of an interface that it imports.
    /// [`manifest_of`](crate::manifest_of) still reads its manifest.
    #[error(
        "it is built for `{found}`, which this release no longer supports; rebuild it against `portolan plugin wit {world}`, with the world `{current}` in its manifest, then install it"
    )]
    #[message("plugin-retired-interface")]
    RetiredInterface {
        /// The plugin's name in its manifest. Empty if it has no readable manifest.
        name: String,
        /// The earlier world or interface, with its version.
        found: String,
        /// The name of the plugin's world, as `portolan plugin wit` takes it.
        world: String,
        /// The full name of that world's current version.
        current: String,
    },
    /// The component has no manifest.
    #[error(
        "it has no manifest: put a JSON document into the custom section `portolan:manifest`, as `portolan plugin pack` does"
    )]
    #[message("plugin-no-manifest")]
    NoManifest,
    /// The manifest cannot be used.
    #[error("its manifest is wrong: {0}")]
    #[message("plugin-its-manifest-is-wrong", reason)]
    Manifest(Message),
    /// The code cannot be compiled or linked.
    #[error("it cannot be compiled: {0}")]
    #[message("plugin-it-cannot-be-compiled", reason)]
    Compile(Message),
    /// A signature is required, and no trusted key has signed the component.
    #[error(
        "{0}; if you trust this version, sign it with `portolan plugin sign FILE --key KEYFILE`"
    )]
    #[message("plugin-if-you-trust-version-sign", error)]
    Unsigned(SignatureError),
    /// The new version would break something that works with the previous version.
    #[error("the version before it goes on, because this one would break {0}")]
    #[message("plugin-version-before-goes-because-one", reason)]
    NotAdmitted(Message),
    /// Another file already provides a plugin with this name.
    #[error("{holder} already provides a plugin named `{name}`; remove one of the two")]
    #[message("plugin-already-provides-named-remove-one")]
    NameTaken {
        /// The name that both files claim.
        name: String,
        /// The other plugin file, which already provides a plugin with the same name.
        holder: String,
    },
}

/// Why the sandbox could not be set up.
#[derive(Debug, thiserror::Error, ToMessage)]
pub enum SetupError {
    /// An option is out of range or contradicts another.
    #[error("sandbox option `{option}`: {reason}")]
    #[message("plugin-sandbox-option")]
    Option {
        /// The option's name.
        option: &'static str,
        reason: Message,
    },
    /// The engine, its threads or the HTTP client could not be created.
    #[error("cannot set up the sandbox: {0}")]
    #[message("plugin-cannot-set-up-sandbox", reason)]
    Engine(Message),
    /// The directory for compiled code cannot be used.
    #[error("cannot use {path} for compiled plugins: {reason}")]
    #[message("plugin-cannot-use-compiled-plugins")]
    Cache {
        /// The directory.
        path: String,
        reason: Message,
    },
    /// The plugin directory cannot be watched or read.
    #[error("cannot use {path} as the plugin directory: {reason}")]
    #[message("plugin-cannot-use-directory")]
    Directory {
        /// The path of the directory that cannot be used.
        path: String,
        reason: Message,
    },
}

/// Why the settings or credentials that an operator gave a plugin do not fit its manifest.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, ToMessage)]
pub enum BindingError {
    /// The settings do not fit the manifest's schema.
    #[error("settings{path}: {reason}")]
    Settings {
        /// The place in the settings, as a JSON pointer with a leading space; empty for the settings as a whole.
        path: String,
        /// Why the settings do not fit the schema.
        reason: Message,
    },
    /// A credential that the manifest requires is missing.
    #[error("the credential `{name}` is missing ({description})")]
    #[message("plugin-credential-is-missing")]
    MissingCredential {
        name: String,
        /// The manifest's description of the credential.
        description: Message,
    },
}

/// Identifies a plugin call in an error: the plugin, the binding and the function.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CallSite {
    /// The plugin's name.
    pub plugin: String,
    /// The binding's name.
    pub binding: String,
    /// The function of the plugin's interface.
    pub function: &'static str,
}

impl ToMessage for CallSite {
    fn to_message(&self) -> Message {
        message!(
            "plugin-binding",
            "plugin `{plugin}`, binding `{binding}`, {function}",
            plugin = self.plugin,
            binding = self.binding,
            function = self.function
        )
    }
}

portolan_types::display_message!(CallSite);

/// Why a call has no result.
///
/// After any error except [`CallError::Provider`], [`CallError::Binding`], [`CallError::Breaker`]
/// and [`CallError::Busy`], a DNS provider may already have sent requests. The state of the record
/// sets that it was to change is then unknown ([`CallError::may_have_acted`]). A policy never acts.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, ToMessage)]
pub enum CallError {
    /// The plugin returned its own error.
    #[error("{at}: {error}")]
    Provider {
        /// The plugin call that failed.
        at: CallSite,
        /// The plugin's error.
        error: ProviderError,
    },
    /// The policy plugin returned its own error.
    #[error("{at}: {error}")]
    Policy {
        /// The plugin call that failed.
        at: CallSite,
        /// The policy's error.
        error: PolicyError,
    },
    /// The configured settings or credentials do not fit the plugin's manifest; nothing was called.
    #[error("{at}: the binding does not fit the plugin: {error}")]
    #[message("plugin-binding-not-fit")]
    Binding {
        /// The plugin call that failed.
        at: CallSite,
        /// Why the configured settings or credentials do not fit the plugin's manifest.
        error: BindingError,
    },
    /// The call did not finish in time.
    #[error("{at}: not done within its deadline of {limit:?} (`deadline_ms`)")]
    #[message("plugin-not-done-within-deadline-deadline")]
    Deadline {
        /// The plugin call that failed.
        at: CallSite,
        /// The call's time limit.
        limit: Duration,
    },
    /// The plugin computed for too long, most likely in an endless loop.
    #[error(
        "{at}: computed for more than {limit:?} (`compute_ms`); waiting for replies does not count"
    )]
    #[message("plugin-computed-more-than-compute-ms")]
    Compute {
        /// The plugin call that failed.
        at: CallSite,
        limit: Duration,
    },
    /// The plugin needed too much memory.
    #[error("{at}: wanted more than its {limit} bytes of memory (`memory_bytes`)")]
    #[message("plugin-wanted-more-than-bytes-memory")]
    Memory {
        /// The plugin call that failed.
        at: CallSite,
        /// The call's memory limit in bytes, for all memories and tables together.
        limit: usize,
    },
    /// The plugin recursed too deeply.
    #[error("{at}: recursed beyond its {limit} bytes of stack (`stack_bytes`)")]
    #[message("plugin-recursed-beyond-bytes-stack-stack")]
    Stack {
        /// The plugin call that failed.
        at: CallSite,
        /// The call's stack limit in bytes.
        limit: usize,
    },
    /// The plugin called the host too often.
    #[error("{at}: called the host more than {limit} times (`host_calls`)")]
    #[message("plugin-called-host-more-than-times")]
    HostCalls {
        /// The plugin call that failed.
        at: CallSite,
        limit: u64,
    },
    /// The plugin passed too much to the host, as its result or as the arguments of a function.
    #[error("{at}: passed more than {limit} bytes to the host at once (`{option}`)")]
    #[message("plugin-passed-more-than-bytes-host")]
    TooLarge {
        /// The plugin call that failed.
        at: CallSite,
        /// The size limit in bytes.
        limit: usize,
        /// The option that sets the limit.
        option: &'static str,
    },
    /// The plugin crashed.
    #[error("{at}: crashed: {reason}")]
    #[message("plugin-crashed")]
    Trap {
        /// The plugin call that failed.
        at: CallSite,
        /// The trap, and the last lines that the plugin wrote.
        reason: Message,
    },
    /// The plugin returned a result that cannot be valid.
    #[error("{at}: invalid result: {reason}")]
    #[message("plugin-invalid-result")]
    Answer {
        /// The plugin call that failed.
        at: CallSite,
        reason: Message,
    },
    /// The function failed too often in a row for this binding, so it is not called for a while.
    #[error(
        "{at}: not called, because it failed {failures} times in a row; next attempt in {retry_in:?}; last failure: {last}"
    )]
    #[message("plugin-not-called-because-failed-times")]
    Breaker {
        /// The plugin call that failed.
        at: CallSite,
        /// The time until the next attempt.
        retry_in: Duration,
        /// The number of failed calls in a row.
        failures: u32,
        /// The last failure.
        last: Message,
    },
    /// The plugin call failed after the sandbox denied one of its network requests, and the denial may be the cause.
    #[error("{error}; a request was denied: {denial}")]
    #[message("plugin-request-was-denied")]
    Denied {
        /// How the call failed.
        error: Box<CallError>,
        /// The network request that the sandbox denied, and the CLI command that would allow it.
        denial: Message,
    },
    /// The limit on concurrent calls stayed reached for too long, so the plugin was not called.
    #[error("{at}: not called: no slot became free within {waited:?} (`{option}` is {slots})")]
    #[message("plugin-not-called")]
    Busy {
        /// The plugin call that failed.
        at: CallSite,
        /// How long the call waited.
        waited: Duration,
        /// The name of the configuration option whose limit on concurrent plugin calls was reached.
        option: &'static str,
        /// The maximum number of concurrent plugin calls.
        slots: usize,
    },
    /// The host itself failed.
    #[error("{at}: the plugin host failed: {reason}")]
    #[message("plugin-host-failed")]
    Host {
        /// The plugin call that failed.
        at: CallSite,
        /// What went wrong.
        reason: Message,
    },
}

impl CallError {
    /// Whether the plugin may have changed external state before this error. False only if it certainly has not. A
    /// provider's own error counts only if it is [`ProviderError::UnknownOutcome`].
    pub fn may_have_acted(&self) -> bool {
        match self {
            CallError::Provider { error, .. } => matches!(error, ProviderError::UnknownOutcome(_)),
            CallError::Policy { .. }
            | CallError::Binding { .. }
            | CallError::Breaker { .. }
            | CallError::Busy { .. } => false,
            CallError::Denied { error, .. } => error.may_have_acted(),
            _ => true,
        }
    }

    /// The provider's own error, if this is one.
    pub fn provider(&self) -> Option<&ProviderError> {
        match self {
            CallError::Provider { error, .. } => Some(error),
            _ => None,
        }
    }

    /// A short, stable name of the cause, for metrics and logs.
    pub fn kind(&self) -> &'static str {
        match self {
            CallError::Provider { error, .. } => error.kind(),
            CallError::Policy { error, .. } => error.kind(),
            CallError::Binding { .. } => "binding",
            CallError::Deadline { .. } => "deadline",
            CallError::Compute { .. } => "compute",
            CallError::Memory { .. } => "memory",
            CallError::Stack { .. } => "stack",
            CallError::HostCalls { .. } => "host_calls",
            CallError::TooLarge { .. } => "too_large",
            CallError::Trap { .. } => "trap",
            CallError::Answer { .. } => "answer",
            CallError::Breaker { .. } => "breaker",
            CallError::Denied { error, .. } => error.kind(),
            CallError::Busy { .. } => "busy",
            CallError::Host { .. } => "host",
        }
    }

    /// Whether the sandbox had to end the call or reject its result. Such failures open the circuit
    /// breaker; a provider's own errors do not.
    pub(crate) fn counts_against_plugin(&self) -> bool {
        match self {
            CallError::Deadline { .. }
            | CallError::Compute { .. }
            | CallError::Memory { .. }
            | CallError::Stack { .. }
            | CallError::HostCalls { .. }
            | CallError::TooLarge { .. }
            | CallError::Trap { .. }
            | CallError::Answer { .. } => true,
            CallError::Denied { error, .. } => error.counts_against_plugin(),
            _ => false,
        }
    }
}
