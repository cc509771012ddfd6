//! All files of a desired state, joined into one tree.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::{fmt, mem};

use serde::Serialize;

use crate::StateFormat;
use crate::node::{Content, Node};
use crate::walk::Walk;

/// The size limit for all state files together, in bytes.
const MAX_BYTES: usize = 64 << 20;

/// Something wrong in a file.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Mistake {
    /// The path of the file, as the command has found it.
    pub file: String,
    /// The line number, from 1. None if the error concerns the whole file.
    pub line: Option<usize>,
    /// The path of the field, such as `sites.a.lines[0]`. Empty if the error concerns no field.
    pub field: String,
    /// What is wrong, and what to do.
    pub message: String,
}

impl Mistake {
    pub(crate) fn of_file(path: &Path, message: impl Into<String>) -> Self {
        Self { file: display(path), line: None, field: String::new(), message: message.into() }
    }

    pub(crate) fn unreadable(path: &Path, error: &io::Error) -> Self {
        Self::of_file(path, format!("cannot be read: {error}"))
    }

    /// The error's location, such as `sites.yaml:12`, which editors and CI systems turn into a link.
    pub fn place(&self) -> String {
        match self.line {
            Some(line) => format!("{}:{line}", self.file),
            None => self.file.clone(),
        }
    }
}

impl fmt::Display for Mistake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.field.as_str() {
            "" => write!(f, "{}: {}", self.place(), self.message),
            field => write!(f, "{}: {field}: {}", self.place(), self.message),
        }
    }
}

fn display(path: &Path) -> String {
    match path == Path::new("-") {
        true => "stdin".to_owned(),
        false => path.display().to_string(),
    }
}

/// The files of a desired state.
#[derive(Debug, Default)]
pub struct StateFiles {
    pub(crate) paths: Vec<PathBuf>,
    pub(crate) sections: Vec<(String, Node)>,
}

impl StateFiles {
    /// Reads files and directories; `-` is stdin.
    ///
    /// # Errors
    /// One error for each file that cannot be read.
    pub fn read(paths: &[PathBuf]) -> Result<Self, Vec<Mistake>> {
        let mut walk = Walk::default();
        let mut mistakes = Vec::from_iter(paths.iter().filter_map(|path| walk.add(path).err()));
        let (mut files, mut room) = (Self::default(), MAX_BYTES);
        for path in &walk.files {
            let text = read_text(path, &mut room).map_err(|it| Mistake::unreadable(path, &it));
            mistakes.extend(text.and_then(|text| files.add(path, &text)).err());
        }
        if mistakes.is_empty() && files.sections.is_empty() {
            let message =
                "describes nothing; expected YAML, JSON or TOML as `portolan export` writes it";
            mistakes.extend(paths.iter().map(|path| Mistake::of_file(path, message)));
        }
        mistakes.is_empty().then_some(files).ok_or(mistakes)
    }

    /// Adds the text of a file.
    ///
    /// # Errors
    /// If the text is not valid in the file's format, or one of its documents is not a map.
    pub fn add(&mut self, path: &Path, text: &str) -> Result<(), Mistake> {
        let wrong = |line: usize, message: &str| Mistake {
            line: Some(line),
            ..Mistake::of_file(path, message)
        };
        let format = StateFormat::of_name(path).unwrap_or_else(|| StateFormat::of_text(text));
        let documents = format.parse(text, self.paths.len());
        let documents = documents.map_err(|error| wrong(error.line, &error.message))?;
        self.paths.push(path.to_owned());
        for document in documents.into_iter().filter(|it| !it.is_null()) {
            let Content::Map(mut sections) = document.content else {
                let message = "expected sections, such as `sites` and `zones`";
                return Err(wrong(document.line, message));
            };
            // Ignore `x-` sections, which hold YAML anchors. Also ignore null sections: if all entries of a section are
            // commented out, `--prune` must not delete everything in it.
            sections
                .retain(|(key, it)| key != "$schema" && !key.starts_with("x-") && !it.is_null());
            join(&mut self.sections, sections, Level::Sections);
        }
        Ok(())
    }

    /// Whether any file has this section.
    pub fn has(&self, section: &str) -> bool {
        self.sections.iter().any(|(key, _)| key == section)
    }

    /// Drops all sections except `sections`.
    pub fn keep_only(&mut self, sections: &[String]) {
        self.sections.retain(|(key, _)| sections.contains(key));
    }

    /// Builds an error for the field at `path`. If that field is missing, the error gets the line of its nearest
    /// existing parent.
    pub fn mistake(&self, path: &[String], message: impl Into<String>) -> Mistake {
        let section = self.sections.iter().find(|it| Some(&it.0) == path.first());
        let mut node = section.map(|it| &it.1);
        let mut nearest = node.or(self.sections.first().map(|it| &it.1));
        let mut field = path.first().cloned().unwrap_or_default();
        for step in path.iter().skip(1) {
            match node.map(|it| &it.content) {
                Some(Content::List(_)) => field.push_str(&format!("[{step}]")),
                _ => field.push_str(&format!(".{step}")),
            }
            node = node.and_then(|it| it.get(step));
            nearest = node.or(nearest);
        }
        let file = nearest.and_then(|it| self.paths.get(it.file));
        Mistake {
            file: file.map(|it| display(it)).unwrap_or_default(),
            line: nearest.map(|it| it.line),
            field,
            message: message.into(),
        }
    }

    /// Builds an error at the position of `node`. Used for a duplicate key, where `path` would lead to the first
    /// occurrence.
    pub(crate) fn mistake_at(&self, node: &Node, path: &[String], message: String) -> Mistake {
        Mistake {
            file: display(&self.paths[node.file]),
            line: Some(node.line),
            ..self.mistake(path, message)
        }
    }
}

/// Reads a file, and subtracts its size from the remaining byte budget `room`.
fn read_text(path: &Path, room: &mut usize) -> io::Result<String> {
    let stream: Box<dyn Read> = match path == Path::new("-") {
        true => Box::new(io::stdin()),
        false => Box::new(File::open(path)?),
    };
    let mut bytes = Vec::new();
    stream.take(*room as u64 + 1).read_to_end(&mut bytes)?;
    *room = room.checked_sub(bytes.len()).ok_or_else(|| {
        let limit = MAX_BYTES >> 20;
        io::Error::other(format!("all files together may have {limit} MiB"))
    })?;
    crate::text::decode(bytes, StateFormat::of_name(path))
}

/// The depth within the desired state, such as a section or a zone, at which the contents of two state files are being
/// merged.
#[derive(Clone, Copy)]
enum Level {
    Sections,
    Entries,
    Zones,
    Zone,
}

/// Merges the fields of one state file's content into `into`. Sections, zones and a zone's lists may be spread over
/// several files or YAML documents. Any other duplicate key is kept beside the first, so that it is reported later.
fn join(into: &mut Vec<(String, Node)>, fields: Vec<(String, Node)>, level: Level) {
    let keys = into.iter().map(|(key, _)| key.clone());
    let mut earlier: HashMap<String, usize> = keys.zip(0..).collect();
    for (key, mut node) in fields {
        let inner = match level {
            Level::Sections if key == "zones" => Level::Zones,
            Level::Zones => Level::Zone,
            _ => Level::Entries,
        };
        let first = earlier.remove(&key).map(|at| &mut into[at].1.content);
        match (level, first, &mut node.content) {
            (Level::Sections | Level::Zones, Some(Content::Map(first)), Content::Map(more)) => {
                join(first, mem::take(more), inner);
            }
            (Level::Zone, Some(Content::List(first)), Content::List(more)) => first.append(more),
            _ => into.push((key, node)),
        }
    }
}
