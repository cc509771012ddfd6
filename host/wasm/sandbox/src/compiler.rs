//! Compiles each component in a process of its own. The memory that this takes is given back when the
//! process ends, it can have a low priority, and a component that the compiler chokes on harms nobody.
//!
//! The parent writes a [`Job`] as a line of JSON, followed by the component. The child answers with
//! one byte that says what follows: the code with its digest, or the reason why there is none.

mod child;
mod queue;

use std::io;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::{ExitStatus, Stdio};

use rustix::process::Signal;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::Command;

pub use self::child::compile_for_parent;
pub(crate) use self::queue::Queue;
use crate::{SandboxOptions, cache::OwnCode};

/// The memory that compiling one component may take.
const MAX_MEMORY_BYTES: u64 = 4 << 30;

/// The processor time that compiling one component may take, on all cores together.
const MAX_CPU_SECONDS: u64 = 600;

/// The first byte of an answer: what follows is code with its digest, as in a file of the cache.
const CODE: u8 = b'+';

/// The first byte of an answer: what follows is the reason why the component cannot be compiled.
const REFUSED: u8 = b'-';

/// What the child has to do.
#[derive(Serialize, Deserialize)]
struct Job {
    /// The length of the component that follows.
    component_bytes: usize,
    /// See [`SandboxOptions::memory_bytes`], the only option that changes the code.
    memory_bytes: usize,
    urgency: Urgency,
}

/// Whether anybody waits for a component.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Urgency {
    /// It is compiled when the machine has nothing else to do.
    Spare,
    /// It is compiled at the daemon's own priority, and waits for no spare one.
    Needed,
}

/// Starts the processes that compile components.
#[derive(Clone, Debug)]
pub struct Compiler {
    program: PathBuf,
    arguments: Vec<String>,
}

impl Compiler {
    /// Each process runs this program with these arguments. It has to be of the same build as this
    /// one, and to call [`compile_for_parent`]. Its code is trusted like the program itself.
    pub fn new(program: impl Into<PathBuf>, arguments: &[&str]) -> Self {
        Self {
            program: program.into(),
            arguments: arguments.iter().map(|&it| it.to_owned()).collect(),
        }
    }

    /// Compiles a component for engines with these options. Returns the code, or why there is none.
    /// The process ends when the future is dropped.
    ///
    /// # Errors
    /// If the process cannot be started.
    pub(crate) async fn compile(
        &self,
        options: &SandboxOptions,
        component: &[u8],
        urgency: Urgency,
    ) -> io::Result<Result<OwnCode, String>> {
        let mut head = serde_json::to_vec(&Job {
            component_bytes: component.len(),
            memory_bytes: options.memory_bytes,
            urgency,
        })?;
        head.push(b'\n');
        let mut child = Command::new(&self.program)
            .args(&self.arguments)
            // It needs none of the daemon's variables, which may hold secrets.
            .env_clear()
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            // Ctrl-C at a terminal is for the daemon, which ends it.
            .process_group(0)
            .kill_on_drop(true)
            .spawn()?;
        let (Some(mut input), Some(mut output), Some(mut log)) =
            (child.stdin.take(), child.stdout.take(), child.stderr.take())
        else {
            // Impossible, because all three are pipes.
            return Err(io::Error::other("the process has no pipes"));
        };

        let ask = async {
            input.write_all(&head).await?;
            input.write_all(component).await
        };
        let answer = async {
            let kind = output.read_u8().await?;
            let mut content = Vec::new();
            output.read_to_end(&mut content).await?;
            io::Result::Ok((kind, content))
        };
        let mut said = Vec::new();
        // If the process dies early, its status says more than the errors of its pipes.
        let (_, answer, _) = tokio::join!(ask, answer, log.read_to_end(&mut said));
        let status = child.wait().await?;
        // Not earlier, because the process ends when this pipe is closed.
        drop(input);

        let code = match answer {
            Ok((REFUSED, reason)) if status.success() => {
                return Ok(Err(String::from_utf8_lossy(&reason).into_owned()));
            }
            Ok((CODE, code)) if status.success() => OwnCode::checked(code),
            _ => None,
        };
        Ok(code.ok_or_else(|| what_happened(status, &String::from_utf8_lossy(&said))))
    }
}

/// Why a process ended without an answer, from its status and from what it wrote to standard error.
fn what_happened(status: ExitStatus, said: &str) -> String {
    let ended_by = |signal: Signal| status.signal() == Some(signal.as_raw());
    if ended_by(Signal::XCPU) {
        return format!("that takes more than {MAX_CPU_SECONDS} s of processor time");
    }
    // Rust says this before it aborts.
    if said.contains("memory allocation of ") {
        let gib = MAX_MEMORY_BYTES >> 30;
        return format!("that takes more than {gib} GiB of memory");
    }
    if ended_by(Signal::KILL) {
        let text = "the compiler was killed, as happens when the machine runs out of memory; `touch` the \
                    file to try again";
        return text.to_owned();
    }
    let mut lines = said.lines().rev().map(str::trim);
    match lines.find(|line| !line.is_empty() && !line.starts_with("note: ")) {
        Some(last) => format!("the compiler crashed ({status}): {last}"),
        None => format!("the compiler crashed ({status})"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_without_an_answer_is_explained() {
        let by = |signal: Signal| ExitStatus::from_raw(signal.as_raw());
        let panicked = "thread 'main' panicked at src/lib.rs:1:1:\nno such register\nnote: run with \
                        `RUST_BACKTRACE=1`\n";
        for (status, said, expected) in [
            (by(Signal::XCPU), "", "more than 600 s of processor time"),
            (
                by(Signal::ABORT),
                "memory allocation of 4096 bytes failed\n",
                "more than 4 GiB of memory",
            ),
            (by(Signal::KILL), "", "the compiler was killed"),
            (by(Signal::SEGV), "", "the compiler crashed (signal: 11"),
            (
                ExitStatus::from_raw(101 << 8),
                panicked,
                "the compiler crashed (exit status: 101): no such register",
            ),
        ] {
            let text = what_happened(status, said);
            assert!(text.contains(expected), "{expected}: {text}");
        }
    }

    #[tokio::test]
    async fn a_program_that_does_not_exist_is_no_fault_of_the_component() {
        let compiler = Compiler::new("/nowhere/compiler", &[]);
        let started = compiler.compile(&SandboxOptions::default(), b"", Urgency::Spare).await;
        assert_eq!(started.err().unwrap().kind(), io::ErrorKind::NotFound);
    }

    #[tokio::test]
    async fn a_program_that_is_no_compiler_gives_no_code() {
        let compiler = Compiler::new("/bin/sh", &["-c", "echo out of order >&2; exit 3"]);
        let component = vec![0; 1 << 20];
        let started =
            compiler.compile(&SandboxOptions::default(), &component, Urgency::Spare).await;
        let reason = started.unwrap().err().unwrap();
        assert!(reason.ends_with("(exit status: 3): out of order"), "{reason}");
    }
}
