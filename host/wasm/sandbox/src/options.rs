//! The sandbox's options, with their units and scopes.

use std::path::PathBuf;

use portolan_types::Message;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{LimitAsks, SetupError};

/// The sandbox's limits. "Per call" means one call of one plugin function. A plugin's manifest can
/// lower these limits, never raise them. A binding can have [`BindingLimits`](crate::BindingLimits).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct SandboxOptions {
    /// Per call: total time, including waiting for responses. Milliseconds.
    pub deadline_ms: u64,
    /// Per call: processor time, including what the host computes for the plugin. Milliseconds.
    pub compute_ms: u64,
    /// Per call: all linear memories and tables of the instance together. Bytes.
    pub memory_bytes: usize,
    /// Per call: the plugin's stack. Bytes.
    pub stack_bytes: usize,
    /// Per call: calls from the plugin to the host, of any kind.
    pub host_calls: u64,
    /// Per call: HTTP requests, with each redirect counted, and DNS messages.
    pub requests: u32,
    /// Per call: bytes of all requests, including URLs and headers.
    pub sent_bytes: usize,
    /// Per call: bytes of all responses, including headers.
    pub received_bytes: usize,
    /// Per call: bytes of the result. A value below `sent_bytes` plus 1 MiB counts as that sum.
    pub result_bytes: usize,
    /// Per `apply` call of a DNS plugin: how long to poll for record changes that the provider has not finished yet.
    /// Milliseconds.
    pub pending_ms: u64,
    /// Per request: time until the whole response, or the whole zone, has arrived. Milliseconds.
    pub request_ms: u64,
    /// Per connection: time until it is established. Milliseconds.
    pub connect_ms: u64,
    /// Per HTTP request: the most redirects to follow.
    pub redirects: u32,
    /// For `https`: a PEM file of certificates to trust in addition to the operating system's, for
    /// services with a private certificate authority. Read once, at start.
    pub extra_ca_file: Option<PathBuf>,
    /// The directory under which a plugin's configuration may name files with rotating credentials. If unset, no such
    /// files are allowed.
    pub credentials_dir: Option<PathBuf>,
    /// Per call: lines of log output, including stdout and stderr. Further lines are dropped and
    /// counted.
    pub log_lines: u32,
    /// The most bytes of log output that one plugin call may write.
    pub log_bytes: usize,
    /// The maximum number of concurrent calls of all plugins in this daemon together.
    pub concurrency: usize,
    /// Per plugin: the maximum number of concurrent calls, so that one plugin cannot use up the daemon's limit. One
    /// binding, such as a DNS account, may use at most three quarters of this number.
    pub plugin_concurrency: usize,
    /// Per daemon: threads that run plugins. They are separate from the daemon's own threads.
    pub threads: usize,
    /// How many calls of a plugin function may fail in a row before the circuit breaker suspends that function. Counted
    /// separately for each configured use (binding) of the plugin.
    pub breaker_failures: u32,
    /// How long a plugin function is not called after repeated failures have opened its circuit breaker. Each use of a
    /// plugin (such as one DNS account) has its own breaker for each function. Milliseconds.
    pub breaker_ms: u64,
    /// The largest component. Bytes.
    pub component_bytes: usize,
    /// The directory for compiled plugins, so that a restart does not compile them again; none for
    /// no cache.
    pub cache_dir: Option<PathBuf>,
    /// The size limit of `cache_dir`. The least recently used files are removed first. Bytes.
    pub cache_bytes: u64,
    /// The daemon's address, as `http://host:port`, for the grant command that a denial message suggests.
    pub server: String,
}

/// The server that the command line uses by default.
pub(crate) const DEFAULT_SERVER: &str = "http://127.0.0.1:8420";

impl Default for SandboxOptions {
    fn default() -> Self {
        Self {
            deadline_ms: 30_000,
            compute_ms: 5_000,
            memory_bytes: 128 << 20,
            stack_bytes: 512 << 10,
            host_calls: 100_000,
            requests: 500,
            sent_bytes: 16 << 20,
            received_bytes: 64 << 20,
            result_bytes: 16 << 20,
            pending_ms: 60_000,
            request_ms: 10_000,
            connect_ms: 5_000,
            redirects: 5,
            extra_ca_file: None,
            credentials_dir: None,
            log_lines: 200,
            log_bytes: 64 << 10,
            concurrency: 32,
            plugin_concurrency: 8,
            threads: 2,
            breaker_failures: 5,
            breaker_ms: 30_000,
            component_bytes: 64 << 20,
            cache_dir: None,
            cache_bytes: 1 << 30,
            server: DEFAULT_SERVER.to_owned(),
        }
    }
}

/// The limits for each call of one plugin: the daemon's options, lowered by the manifest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Limits {
    /// The total time of a call, including waiting for responses, in milliseconds.
    pub deadline_ms: u64,
    /// The CPU time of a call, in milliseconds.
    pub compute_ms: u64,
    /// The memory of a call's instance, in bytes.
    pub memory_bytes: usize,
    /// The stack size of a call, in bytes.
    pub stack_bytes: usize,
    /// How often the plugin may call the host during one call.
    pub host_calls: u64,
    /// The number of HTTP requests and DNS messages in a call. Each redirect counts as a request.
    pub requests: u32,
    /// The total size of a call's requests, in bytes.
    pub sent_bytes: usize,
    /// The total size of a call's responses, in bytes.
    pub received_bytes: usize,
    /// The number of lines that a call may log.
    pub log_lines: u32,
    /// The number of bytes that a call may log.
    pub log_bytes: usize,
}

impl SandboxOptions {
    /// The effective limits of a plugin: these options, lowered by the limits in its manifest (`asks`).
    pub(crate) fn limits(&self, asks: &LimitAsks) -> Limits {
        fn tighter<T: Ord + Copy>(own: T, asked: Option<T>) -> T {
            asked.map_or(own, |asked| own.min(asked))
        }
        Limits {
            deadline_ms: tighter(self.deadline_ms, asks.deadline_ms),
            compute_ms: tighter(self.compute_ms, asks.compute_ms),
            memory_bytes: tighter(self.memory_bytes, asks.memory_bytes),
            stack_bytes: self.stack_bytes,
            host_calls: self.host_calls,
            requests: tighter(self.requests, asks.requests),
            sent_bytes: tighter(self.sent_bytes, asks.sent_bytes),
            received_bytes: tighter(self.received_bytes, asks.received_bytes),
            log_lines: self.log_lines,
            log_bytes: self.log_bytes,
        }
    }

    /// Rejects options that cannot work.
    pub(crate) fn check(&self) -> Result<(), SetupError> {
        let positive = [
            ("deadline_ms", self.deadline_ms),
            ("compute_ms", self.compute_ms),
            ("request_ms", self.request_ms),
            ("connect_ms", self.connect_ms),
            ("result_bytes", self.result_bytes as u64),
            ("host_calls", self.host_calls),
            ("concurrency", self.concurrency as u64),
            ("plugin_concurrency", self.plugin_concurrency as u64),
            ("threads", self.threads as u64),
            ("breaker_failures", self.breaker_failures.into()),
            ("component_bytes", self.component_bytes as u64),
        ];
        let refuse = |option: &'static str, reason: &str| {
            let reason = reason.to_owned();
            Err(SetupError::Option { option, reason: Message::verbatim(reason) })
        };
        if let Some((option, _)) = positive.into_iter().find(|(_, value)| *value == 0) {
            return refuse(option, "must be above 0");
        }
        if !(1 << 20..=4 << 30).contains(&self.memory_bytes) {
            return refuse("memory_bytes", "must be between 1 MiB and 4 GiB");
        }
        if !(64 << 10..=16 << 20).contains(&self.stack_bytes) {
            return refuse("stack_bytes", "must be between 64 KiB and 16 MiB");
        }
        if self.concurrency > 1000 {
            let reason = "must be at most 1000: each slot reserves address space";
            return refuse("concurrency", reason);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_manifest_tightens_limits_and_never_loosens_them() {
        let options = SandboxOptions::default();
        let asks =
            LimitAsks { requests: Some(3), deadline_ms: Some(u64::MAX), ..Default::default() };
        let limits = options.limits(&asks);
        assert_eq!(limits.requests, 3);
        assert_eq!(limits.deadline_ms, options.deadline_ms);
    }

    #[test]
    fn options_that_cannot_work_are_refused_by_name() {
        let options = SandboxOptions { concurrency: 0, ..Default::default() };
        assert!(options.check().unwrap_err().to_string().contains("`concurrency`"));
        assert!(SandboxOptions::default().check().is_ok());
    }
}
