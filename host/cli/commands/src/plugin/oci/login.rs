//! Finds the login for a registry: from `OCI_LOGIN`, or as `docker login` or `podman login` stored it.
//!
//! Errors never quote a file or the output of a credential helper, because either may contain a password.

use std::env;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use oci_client::secrets::RegistryAuth;
use portolan_credentials::Mask;
use portolan_types::text::Kind;
use secrecy::{ExposeSecret as _, SecretString};
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::Command;

use crate::ClientError;
use crate::terminal::{one_line, print_error};

/// The variable with `USER:PASSWORD` for the registry.
pub(super) const VARIABLE: &str = "OCI_LOGIN";
/// The host names of Docker Hub. The first is the canonical one.
const HUB: [&str; 3] = ["docker.io", "index.docker.io", "registry-1.docker.io"];
/// The key under which Docker stores the login for its hub.
const HUB_KEY: &str = "https://index.docker.io/v1/";
/// How long a credential helper may run. It is long because the helper may ask for a passphrase.
const HELPER_TIME: Duration = Duration::from_secs(60);
const ONLY_A_TOKEN: &str =
    "it is an identity token, and only passwords and access tokens are supported";

/// A user and a password.
pub(super) struct Login {
    user: String,
    password: SecretString,
    /// Where the login came from, for messages: the name of the variable or the file.
    pub(super) origin: String,
}

impl Login {
    /// The login for a repository of a registry, if there is one. A stored login that cannot be read is only a warning,
    /// because a public repository needs none.
    pub(super) async fn find(
        registry: &str,
        repository: &str,
    ) -> Result<Option<Self>, ClientError> {
        if let Some(text) = env::var(VARIABLE).ok().filter(|it| !it.is_empty()) {
            let wrong = || ClientError::Usage(format!("write {VARIABLE} as USER:PASSWORD"));
            let (user, password) = text.split_once(':').ok_or_else(wrong)?;
            return Ok(Some(Self::new(user, password, VARIABLE)));
        }
        for file in files() {
            match stored(&file, canonical(registry), repository).await {
                Ok(None) => {}
                Ok(login) => return Ok(login),
                Err(reason) => print_error(&one_line(&format!(
                    "portolan: warning: the login for {registry} in {} is not used: {reason}",
                    file.display()
                ))),
            }
        }
        Ok(None)
    }

    fn new(user: &str, password: &str, origin: &str) -> Self {
        Self { user: user.to_owned(), password: password.into(), origin: origin.to_owned() }
    }

    pub(super) fn auth(&self) -> RegistryAuth {
        RegistryAuth::Basic(self.user.clone(), self.password.expose_secret().to_owned())
    }

    /// Masks the password in a registry's error, which may repeat it in base64 or decoded.
    pub(super) fn mask(&self, text: &str) -> String {
        let password = self.password.expose_secret();
        Mask::new([password.as_bytes(), format!("{}:{password}", self.user).as_bytes()]).text(text)
    }
}

/// The files that may hold registry logins: Docker's, then Podman's as listed in `containers-auth.json(5)`.
fn files() -> Vec<PathBuf> {
    let given = |name| env::var_os(name).filter(|it| !it.is_empty()).map(PathBuf::from);
    let at_home = |folder| given("HOME").map(|home| home.join(folder));
    let podman = |folder: PathBuf| folder.join("containers/auth.json");
    let docker = given("DOCKER_CONFIG").or_else(|| at_home(".docker"));
    let files = [
        docker.map(|folder| folder.join("config.json")),
        given("REGISTRY_AUTH_FILE").or_else(|| given("XDG_RUNTIME_DIR").map(podman)),
        given("XDG_CONFIG_HOME").or_else(|| at_home(".config")).map(podman),
    ];
    files.into_iter().flatten().collect()
}

fn canonical(registry: &str) -> &str {
    if HUB.contains(&registry) { HUB[0] } else { registry }
}

async fn stored(file: &Path, registry: &str, repository: &str) -> Result<Option<Login>, String> {
    let text = match portolan_types::text::read(file, Kind::Json) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        text => text.map_err(|error| error.to_string())?,
    };
    if text.trim().is_empty() {
        return Ok(None);
    }
    let config: Value = serde_json::from_str(&text)
        .map_err(|error| format!("it is not JSON in line {}", error.line()))?;
    let origin = file.display().to_string();
    let helper =
        entry(&config["credHelpers"], registry, repository).unwrap_or(&config["credsStore"]);
    let helped = match helper.as_str().filter(|name| !name.is_empty()) {
        Some(helper) => ask_helper(helper, registry, &origin).await,
        None => Ok(None),
    };
    if let Ok(Some(login)) = helped {
        return Ok(Some(login));
    }
    // The credential helper gave no login, so use the one stored in the configuration file. A file copied from another
    // machine may name a helper that is not installed here.
    match entry(&config["auths"], registry, repository).map(|it| in_file(it, &origin)) {
        None | Some(Ok(None)) => helped,
        Some(login) => login,
    }
}

/// The entry of `map` whose key best matches a repository. Docker's keys are hosts or URLs, and Podman's may add a
/// repository prefix.
fn entry<'a>(map: &'a Value, registry: &str, repository: &str) -> Option<&'a Value> {
    let fit = |key: &str| {
        let of_url = key.split_once("://").map(|it| it.1);
        let rest = of_url.unwrap_or(key);
        let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
        let path = if of_url.is_some() { "" } else { path };
        let fits = canonical(host) == registry && Path::new(repository).starts_with(path);
        fits.then_some((path.len(), of_url.is_none()))
    };
    let fitting = map.as_object()?.iter();
    let fitting = fitting.filter_map(|(key, value)| Some((fit(key)?, value)));
    fitting.max_by_key(|it| it.0).map(|it| it.1)
}

/// Reads a container registry login from an entry of `auths` in Docker's configuration file. The entry is empty if a
/// credential helper stores the login.
fn in_file(entry: &Value, origin: &str) -> Result<Option<Login>, String> {
    let field = |name: &str| entry[name].as_str().filter(|it| !it.is_empty());
    if field("identitytoken").is_some() {
        return Err(ONLY_A_TOKEN.to_owned());
    }
    let Some(encoded) = field("auth") else {
        let login = field("username").zip(field("password"));
        return Ok(login.map(|(user, password)| Login::new(user, password, origin)));
    };
    let text = STANDARD.decode(encoded).ok();
    let text = text.and_then(|bytes| String::from_utf8(bytes).ok());
    match text.as_ref().and_then(|text| text.split_once(':')) {
        Some((user, password)) => Ok(Some(Login::new(user, password, origin))),
        None => Err("its `auth` is not USER:PASSWORD in base64".to_owned()),
    }
}

/// Speaks the protocol of <https://github.com/docker/docker-credential-helpers>.
async fn ask_helper(helper: &str, registry: &str, origin: &str) -> Result<Option<Login>, String> {
    if helper.contains('/') {
        return Err("the name of its credential helper is a path".to_owned());
    }
    let program = format!("docker-credential-{helper}");
    let key = if registry == HUB[0] { HUB_KEY } else { registry };
    let (is_done, printed) = match tokio::time::timeout(HELPER_TIME, run(&program, key)).await {
        Ok(ran) => ran.map_err(|error| format!("cannot run {program}: {error}"))?,
        Err(_) => return Err(format!("{program} has not answered in {HELPER_TIME:?}")),
    };
    let answer: Value = serde_json::from_str(&printed).unwrap_or_default();
    match (answer["Username"].as_str(), answer["Secret"].as_str()) {
        (Some("<token>"), _) => Err(ONLY_A_TOKEN.to_owned()),
        (_, Some("")) => Ok(None),
        (Some(user), Some(secret)) if is_done => Ok(Some(Login::new(user, secret, origin))),
        _ if printed.contains("credentials not found") => Ok(None),
        _ => Err(format!("{program} has failed; `echo {key} | {program} get` shows why")),
    }
}

/// Runs a credential helper, and returns whether it succeeded and what it printed.
async fn run(program: &str, key: &str) -> io::Result<(bool, String)> {
    let mut helper = Command::new(program)
        .arg("get")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()?;
    if let Some(mut input) = helper.stdin.take() {
        // Ignore write errors: a helper that has only one login may exit without reading its input.
        let _ = input.write_all(key.as_bytes()).await;
    }
    let mut printed = String::new();
    if let Some(output) = helper.stdout.take() {
        let mut output = output.take(Kind::Secret.limit());
        output.read_to_string(&mut printed).await?;
    }
    Ok((helper.wait().await?.success(), printed))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_login_is_only_for_its_own_registry_and_namespace() {
        let auths = json!({
            HUB_KEY: "hub", "https://old.example/v1/": "old", "a.example": "host", "a.example/team": "team",
            "a.example:5000": "port", "b.example/team": "only the team",
        });
        for (registry, repository, expected) in [
            ("docker.io", "library/a", Some("hub")),
            ("registry-1.docker.io", "library/a", Some("hub")),
            ("old.example", "a", Some("old")),
            ("a.example", "team/a", Some("team")),
            ("a.example", "teams/a", Some("host")),
            ("a.example:5000", "team/a", Some("port")),
            ("b.example", "other/a", None),
            ("a.example.evil.example", "team/a", None),
        ] {
            let found = entry(&auths, canonical(registry), repository);
            assert_eq!(found.and_then(Value::as_str), expected, "{registry}");
        }
    }

    #[test]
    fn a_password_that_a_registry_repeats_is_masked() {
        let sent = STANDARD.encode("me:open:sesame");
        let login = in_file(&json!({"auth": sent}), "").unwrap().unwrap();
        let masked = login.mask(&format!("Basic {sent} is me with open:sesame"));
        assert_eq!(masked, "Basic [masked] is me with [masked]");
    }
}
