//! Detection by a command that the operator of the member has enabled. It prints the addresses.

use std::net::IpAddr;
use std::process::Stdio;

use portolan_dns::Family;
use portolan_types::{Message, ToMessage as _, message};
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::process::{Child, Command};

use super::Asking;
use super::admissible::admissible;
use super::error::Failure;
use super::method::ByCommand;

/// How much of each output stream is read. Bytes.
const MAX_OUTPUT: usize = 4096;
/// How much of a failed command's error output is shown. Characters.
const MAX_COMPLAINT: usize = 200;
/// The environment variable that tells the command the family: `ipv4` or `ipv6`.
const FAMILY_VARIABLE: &str = "PORTOLAN_FAMILY";
/// The environment variables that tell the command which uplink to use, if the method names one.
const INTERFACE_VARIABLE: &str = "PORTOLAN_VIA_INTERFACE";
const SOURCE_VARIABLE: &str = "PORTOLAN_VIA_ADDRESS";

/// Runs the command and returns the addresses that it prints, separated by white space. It may print
/// addresses of both families. Anything else in the output is an error.
pub(super) async fn detect(asking: &Asking<'_>, by: &ByCommand) -> Result<Vec<IpAddr>, Failure> {
    let output = run(asking, &by.command).await;
    output
        .and_then(|output| read(&output, asking.family, asking.allow_private))
        .map_err(Failure::Nothing)
}

async fn run(asking: &Asking<'_>, name: &str) -> Result<String, Message> {
    let (commands, timeout) = (&asking.detector.commands, asking.detector.timeout);
    let Some([program, arguments @ ..]) = commands.get(name).map(Vec::as_slice) else {
        return Err(message!(
            "check-member-enables-no-command-name",
            "this member enables no command of that name; its operator can, under `commands` in \
             the daemon's configuration: {name} = [\"/path/to/program\"]"
        ));
    };
    let mut command = Command::new(program);
    // Clear the environment, because the daemon's own may hold secrets.
    command.env_clear();
    if let Some(path) = std::env::var_os("PATH") {
        command.env("PATH", path);
    }
    if let Some(interface) = &asking.egress.interface {
        command.env(INTERFACE_VARIABLE, interface);
    }
    if let Some(source) = asking.egress.source {
        command.env(SOURCE_VARIABLE, source.to_string());
    }
    let child = command
        .args(arguments)
        .env(FAMILY_VARIABLE, asking.family.to_string())
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .map_err(|error| {
            message!("check-cannot-be-started", "{program} cannot be started: {error}")
        })?;
    match tokio::time::timeout(timeout, finish(child)).await {
        Ok(output) => output,
        Err(_) => Err(message!(
            "check-not-end-within-ms-killed",
            "it did not end within {ms} ms and was killed",
            ms = timeout.as_millis()
        )),
    }
}

/// What the command printed, if it succeeded. Dropping the future kills the command.
async fn finish(mut child: Child) -> Result<String, Message> {
    let (output, complaint) = tokio::join!(text(child.stdout.take()), text(child.stderr.take()));
    let status = child.wait().await.map_err(|error| error.to_message())?;
    if output.len() > MAX_OUTPUT {
        return Err(message!(
            "check-printed-more-than-bytes",
            "it printed more than {MAX_OUTPUT} bytes"
        ));
    }
    if status.success() {
        return Ok(output);
    }
    let complaint =
        Message::verbatim(String::from_iter(complaint.trim().chars().take(MAX_COMPLAINT)));
    Err(if complaint.is_empty() {
        message!("check-it-failed-status", "it failed: {status}")
    } else {
        message!("check-it-failed", "it failed: {status}: {complaint}")
    })
}

/// Reads a stream up to the output limit, plus one byte to detect that there is more. The stream is then closed, even
/// if the program is still writing.
async fn text(stream: Option<impl AsyncRead + Unpin>) -> String {
    let mut bytes = Vec::new();
    if let Some(stream) = stream {
        // Ignore a read error, and use the bytes that were read before it.
        let _ = stream.take(MAX_OUTPUT as u64 + 1).read_to_end(&mut bytes).await;
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

fn read(output: &str, family: Family, allow_private: bool) -> Result<Vec<IpAddr>, Message> {
    let mut found = Vec::new();
    for word in output.split_whitespace() {
        let address: IpAddr = word.parse().map_err(|_| {
            message!("check-printed-not-address", "it printed `{word}`, which is not an address")
        })?;
        if Family::of(address) == family {
            found.push(admissible(address, allow_private)?);
        }
    }
    if found.is_empty() {
        return Err(message!("check-printed-no-address", "it printed no {family} address"));
    }
    Ok(found)
}
