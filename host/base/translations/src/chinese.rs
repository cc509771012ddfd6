//! Messages in Chinese, from their ids and arguments. The files in `zh` have the sentences, in the syntax of Fluent.

use std::sync::LazyLock;

use fluent_bundle::concurrent::FluentBundle;
use fluent_bundle::{FluentArgs, FluentResource};
use portolan_types::Message;
use portolan_types::messages::{
    ADDENDUM, Argument, Meaning, PLACEHOLDERS, SEQUENCE, WORD, fill_commands,
};

pub(super) const FILES: [&str; 9] = [
    include_str!("../zh/api.ftl"),
    include_str!("../zh/clusters.ftl"),
    include_str!("../zh/console.ftl"),
    include_str!("../zh/dns.ftl"),
    include_str!("../zh/group.ftl"),
    include_str!("../zh/plugins.ftl"),
    include_str!("../zh/sites.ftl"),
    include_str!("../zh/timeline.ftl"),
    include_str!("../zh/words.ftl"),
];

/// Private-use characters that mark the start and end of untranslated text.
pub const BEGINS_FOREIGN: char = '\u{e000}';
pub const ENDS_FOREIGN: char = '\u{e001}';

/// The separators between the parts of a message, in English and in Chinese.
const PUNCTUATION: [(&str, &str); 6] =
    [(": ", "："), ("; ", "；"), (". ", "。"), (", ", "，"), (" (", "（"), (")", "）")];

static BUNDLE: LazyLock<FluentBundle<FluentResource>> = LazyLock::new(|| {
    let mut bundle = FluentBundle::new_concurrent(Vec::from_iter("zh-Hans".parse()));
    bundle.set_use_isolating(false);
    for file in FILES {
        let resource = FluentResource::try_new(file.to_owned());
        bundle.add_resource_overriding(resource.unwrap_or_else(|(readable, _)| readable));
    }
    bundle
});

/// Translates a message into Chinese. If this release lacks the translation for any part, the whole message stays
/// English. Untranslated text is wrapped in markers that identify it as foreign.
pub fn translate(message: &Message) -> String {
    let Some(text) = message.meaning().and_then(sentence) else {
        return verbatim(message);
    };
    // Remove spaces between Chinese characters. The translations put spaces around arguments in case those are in Latin
    // letters.
    let is_wide = |it: char| it >= '\u{3000}' && !matches!(it, BEGINS_FOREIGN | ENDS_FOREIGN);
    let is_needed = |&(at, it): &(usize, char)| {
        it != ' '
            || !text[..at].trim_end().ends_with(is_wide)
            || !text[at..].trim_start().starts_with(is_wide)
    };
    text.char_indices().filter(is_needed).map(|it| it.1).collect()
}

/// Translates a text of the console's own pages. Returns None if the catalogue lacks the id, or `values` lack an argument.
pub fn translate_text(id: &str, values: &[(&str, String)]) -> Option<String> {
    formatted(id, &values.iter().map(|(name, value)| (*name, value.as_str())).collect())
}

fn sentence(meaning: &Meaning) -> Option<String> {
    let mut text = own_words(meaning)?;
    if let Some(addendum) = meaning.args.get(ADDENDUM) {
        text = format!("{text}。{}", argument(addendum)?);
    }
    if let Some(Argument::List(pairs)) = meaning.args.get(PLACEHOLDERS) {
        for [placeholder, value] in pairs.as_chunks().0 {
            text = fill_commands(&text, &argument(placeholder)?, &argument(value)?);
        }
    }
    Some(text)
}

fn own_words(Meaning { id, args }: &Meaning) -> Option<String> {
    match (&**id, args.values().next()) {
        (SEQUENCE, Some(Argument::List(parts))) => parts.iter().map(part).collect(),
        (WORD, Some(Argument::Text(word))) => {
            let id = format!("word-{}", word.replace(' ', "-"));
            Some(formatted(&id, &FluentArgs::new()).unwrap_or_else(|| verbatim(word)))
        }
        _ => {
            let each = args.iter().map(|(name, it)| Some((&**name, argument(it)?)));
            formatted(id, &each.collect::<Option<_>>()?)
        }
    }
}

fn formatted(id: &str, args: &FluentArgs<'_>) -> Option<String> {
    let (pattern, mut errors) = (BUNDLE.get_message(id)?.value()?, Vec::new());
    let text = BUNDLE.format_pattern(pattern, Some(args), &mut errors);
    errors.is_empty().then(|| text.into_owned())
}

fn argument(given: &Argument) -> Option<String> {
    Some(match given {
        Argument::Text(text) => text.clone(),
        Argument::Number(number) => number.to_string(),
        Argument::List(items) => items.iter().map(argument).collect::<Option<Vec<_>>>()?.join("、"),
        Argument::Message(meaning) => sentence(meaning)?,
        Argument::Verbatim { text } => verbatim(text),
    })
}

fn part(given: &Argument) -> Option<String> {
    match given {
        Argument::Text(text) if [" and ", ", and of "].contains(&&**text) => {
            Some(" 和 ".to_owned())
        }
        Argument::Text(text) if !text.contains(char::is_alphanumeric) => {
            Some(PUNCTUATION.iter().fold(text.clone(), |text, (ours, its)| text.replace(ours, its)))
        }
        _ => argument(given),
    }
}

/// Marks a text as untranslated English if it is prose. A comma-separated list, such as of names or numbers, is not
/// prose if no item has more than one word.
fn verbatim(text: &str) -> String {
    let is_word = |token: &&str| {
        let letters = token.trim_matches(|it: char| it.is_ascii_punctuation());
        letters.bytes().all(|it| it.is_ascii_alphabetic() || it == b'\'')
            && letters.bytes().any(|it| it.is_ascii_lowercase())
    };
    match text.split(", ").all(|item| item.split(' ').filter(is_word).nth(1).is_none()) {
        true => text.to_owned(),
        false => format!("{BEGINS_FOREIGN}{text}{ENDS_FOREIGN}"),
    }
}
