//! The kinds of servers, and where their programs are.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;
use std::{env, fmt};

/// Where Debian's `redis-server` is found.
const REDIS: &str = "redis-server";

/// Where `tests/setup.sh` installs Redis 8.
const REDIS_8: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../target/conda/redis-server/bin/redis-server");

/// Prints where Valkey's server is, and installs it where it is missing.
const VALKEY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/servers/valkey/install.sh");

/// Where `tests/setup.sh` installs Kvrocks.
const KVROCKS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../target/conda/kvrocks/bin/kvrocks");

/// Where `tests/setup.sh` installs a Valkey that is built with TLS.
const VALKEY_WITH_TLS: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../target/conda/valkey-server/bin/valkey-server");

const NO_VALKEY_WITH_TLS: &str = "there is no Valkey with TLS: run `tests/setup.sh test` with micromamba, mamba or conda on PATH";

const NO_REDIS_8: &str =
    "there is no Redis 8: run `tests/setup.sh test` with micromamba, mamba or conda on PATH";

const NO_KVROCKS: &str = "there is no Kvrocks: put `kvrocks` on PATH, name it in KVROCKS, or run \
    `tests/setup.sh test` with micromamba, mamba or conda on PATH";

/// Which server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Flavour {
    /// Debian's Redis 7.0.
    #[default]
    Redis7,
    /// Redis 8.8. A test asks [`lacks_redis_8`] first, or takes [`Flavour::redis_releases`].
    Redis8,
    /// Valkey 9, with atomic slot migration.
    Valkey9,
    /// Apache Kvrocks 2.14. A test asks [`lacks_kvrocks`] first.
    Kvrocks,
}

impl Flavour {
    /// Redis 7, and Redis 8 unless it is missing.
    pub fn redis_releases() -> Vec<Self> {
        let newer = (!lacks_redis_8()).then_some(Self::Redis8);
        [Self::Redis7].into_iter().chain(newer).collect()
    }

    /// Whether a test on this server has to return at once; see [`lacks_kvrocks`].
    pub fn is_missing(self) -> bool {
        match self {
            Self::Redis7 | Self::Valkey9 => false,
            Self::Redis8 => lacks_redis_8(),
            Self::Kvrocks => lacks_kvrocks(),
        }
    }

    pub(super) fn program(self) -> PathBuf {
        static VALKEY_SERVER: OnceLock<PathBuf> = OnceLock::new();
        match self {
            Self::Redis7 => PathBuf::from(REDIS),
            Self::Redis8 => PathBuf::from(REDIS_8),
            Self::Valkey9 => VALKEY_SERVER.get_or_init(installed_valkey).clone(),
            Self::Kvrocks => installed_kvrocks().expect(NO_KVROCKS),
        }
    }

    pub(super) fn program_with_tls(self) -> PathBuf {
        match self {
            Self::Valkey9 => PathBuf::from(VALKEY_WITH_TLS),
            Self::Redis7 | Self::Redis8 | Self::Kvrocks => self.program(),
        }
    }
}

impl fmt::Display for Flavour {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Redis7 => "Redis 7",
            Self::Redis8 => "Redis 8",
            Self::Valkey9 => "Valkey 9",
            Self::Kvrocks => "Kvrocks",
        })
    }
}

/// Whether a test that needs Kvrocks has to return at once; says so if it does. With `PORTOLAN_TESTS_STRICT`
/// set, as in the gate, the test fails instead.
pub fn lacks_kvrocks() -> bool {
    installed_kvrocks().is_none() && skips(NO_KVROCKS)
}

/// The same for a test of TLS on Valkey.
pub fn lacks_valkey_with_tls() -> bool {
    !Path::new(VALKEY_WITH_TLS).is_file() && skips(NO_VALKEY_WITH_TLS)
}

/// The same for a test on Redis 8.
pub fn lacks_redis_8() -> bool {
    !Path::new(REDIS_8).is_file() && skips(NO_REDIS_8)
}

fn skips(reason: &str) -> bool {
    let is_strict = env::var_os("PORTOLAN_TESTS_STRICT").is_some_and(|value| !value.is_empty());
    assert!(!is_strict, "{reason}");
    eprintln!("SKIPPED, since {reason}");
    true
}

/// The first statement of a test on Kvrocks: returns if it [`lacks_kvrocks`].
#[macro_export]
macro_rules! needs_kvrocks {
    () => {
        if $crate::lacks_kvrocks() {
            return;
        }
    };
}

fn installed_kvrocks() -> Option<PathBuf> {
    if let Some(named) = env::var_os("KVROCKS").filter(|path| !path.is_empty()) {
        return Some(named.into());
    }
    let path = env::var_os("PATH").unwrap_or_default();
    env::split_paths(&path)
        .map(|directory| directory.join("kvrocks"))
        .chain([Path::new(KVROCKS).to_owned()])
        .find(|program| program.is_file())
}

fn installed_valkey() -> PathBuf {
    let output = Command::new(VALKEY)
        .output()
        .unwrap_or_else(|error| panic!("cannot run {VALKEY}: {error}"));
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{VALKEY} failed (it needs python3 with venv): {said}");
    PathBuf::from(String::from_utf8_lossy(&output.stdout).trim())
}
