//! `If-Match` and `If-None-Match` (RFC 9110, 13.1). The `ETag` of a document is its revision, in quotes.

use axum::extract::FromRequestParts;
use http::request::Parts;
use http::{HeaderMap, HeaderName, Method, StatusCode, header};
use portolan_consensus::Revision;
use portolan_consensus::documents::Contention;
use portolan_types::message;

use crate::ApiError;
use crate::openapi::{Argument, Operation};

/// The syntax of `If-Match` and `If-None-Match`, as a regular expression.
const PATTERN: &str = r#"^(\*|(W/)?"[!#-~]*"(, ?(W/)?"[!#-~]*")*)$"#;

/// The `If-Match` and `If-None-Match` headers of a request.
pub(crate) struct Preconditions {
    if_match: Option<Tags>,
    if_none_match: Option<Tags>,
    /// Whether the request fails with 404 if the document does not exist. In that case the preconditions are ignored
    /// (RFC 9110, 13.2.1).
    needs_document: bool,
}

#[derive(Debug, PartialEq, Eq)]
enum Tags {
    /// The wildcard `*`, which matches any existing document.
    Any,
    /// The revisions in the header's ETags. ETags that are not revisions can never match, and are left out.
    Of(Vec<Revision>),
}

impl Tags {
    /// Whether the request's ETags match the document's `current` revision. A document that does not exist counts as
    /// having revision 0.
    fn matches(&self, current: Option<Revision>) -> bool {
        match self {
            Self::Any => current.is_some(),
            Self::Of(revisions) => revisions.contains(&current.unwrap_or_default()),
        }
    }

    /// Parses the ETags in all lines of a header.
    fn of(headers: &HeaderMap, name: HeaderName) -> Result<Option<Self>, ApiError> {
        let lines = headers.get_all(&name).iter();
        let lines: Vec<_> = lines.map(|line| String::from_utf8_lossy(line.as_bytes())).collect();
        if lines.is_empty() {
            return Ok(None);
        }
        let tags = Self::parse(&lines.join(","), name == header::IF_NONE_MATCH);
        tags.map(Some).ok_or_else(|| {
            let text = message!(
                "api-expected-etags-earlier-answers",
                "expected *, or ETags of earlier answers: \"12\""
            );
            ApiError::bad_request(text).at(name.as_str())
        })
    }

    /// Parses `*` or a list of ETags. Weak tags count only with `takes_weak`, because `If-Match` uses strong
    /// comparison.
    fn parse(text: &str, takes_weak: bool) -> Option<Self> {
        const SEPARATORS: [char; 3] = [',', ' ', '\t'];
        if text.trim() == "*" {
            return Some(Self::Any);
        }
        let mut revisions = Vec::new();
        let mut rest = text.trim_start_matches(SEPARATORS);
        loop {
            let weak = rest.strip_prefix("W/");
            let (tag, after) = weak.unwrap_or(rest).strip_prefix('"')?.split_once('"')?;
            let revision = tag.parse().ok().map(Revision);
            let counts = |it: &Revision| it.to_string() == tag && (takes_weak || weak.is_none());
            revisions.extend(revision.filter(counts));
            if after.is_empty() {
                return Some(Self::Of(revisions));
            }
            rest = after.trim_start().strip_prefix(',')?;
            rest = rest.trim_start_matches(SEPARATORS);
            if rest.is_empty() {
                return Some(Self::Of(revisions));
            }
        }
    }
}

impl Preconditions {
    /// Makes the request's `If-Match` and `If-None-Match` preconditions apply even if the document does not exist. Use
    /// it for requests where a missing document is not a 404 error.
    pub(crate) fn even_if_absent(mut self) -> Self {
        self.needs_document = false;
        self
    }

    /// Whether the client of a `GET` has this version already.
    pub(crate) fn is_cached(&self, current: Revision) -> Result<bool, ApiError> {
        let current = Some(current);
        if !self.if_match_holds(current) {
            return Err(failed(current));
        }
        Ok(!self.if_none_match_holds(current))
    }

    /// Makes a change if the request's HTTP preconditions hold. `current` reads the document's revision. `change` gets
    /// the expected revision, and fails with 412 if the document has another.
    pub(crate) async fn apply<T, E, R, C>(
        &self,
        current: impl Fn() -> R,
        change: impl Fn(Option<Revision>) -> C,
    ) -> Result<T, ApiError>
    where
        E: Into<ApiError>,
        R: Future<Output = Result<Option<Revision>, ApiError>>,
        C: Future<Output = Result<T, E>>,
    {
        let exactly = match (&self.if_match, &self.if_none_match) {
            (None, None) => Some(None),
            (None, Some(Tags::Any)) => Some(Some(Revision::ZERO)),
            (Some(Tags::Of(revisions)), None) if revisions.len() == 1 => Some(Some(revisions[0])),
            _ => None,
        };
        let mut contention = Contention::default();
        loop {
            let expected = match exactly {
                Some(expected) => expected,
                None => Some(self.check(current().await?)?),
            };
            match change(expected).await.map_err(Into::into) {
                Err(ApiError { status: StatusCode::PRECONDITION_FAILED, .. })
                    if exactly.is_none() => {}
                settled => return settled,
            }
            if !contention.may_retry().await {
                let text = message!(
                    "api-others-keep-changing-nothing-changed",
                    "others keep changing it; nothing was changed: try again"
                );
                return Err(ApiError::new(StatusCode::CONFLICT, "changed_meanwhile", text));
            }
        }
    }

    fn if_match_holds(&self, current: Option<Revision>) -> bool {
        self.if_match.as_ref().is_none_or(|it| it.matches(current))
    }

    fn if_none_match_holds(&self, current: Option<Revision>) -> bool {
        let tags = self.if_none_match.as_ref();
        tags.is_none_or(|it| !it.matches(current))
    }

    /// Evaluates the preconditions against the current revision. Returns the revision that the write must expect.
    pub(crate) fn check(&self, current: Option<Revision>) -> Result<Revision, ApiError> {
        let holds = self.if_match_holds(current) && self.if_none_match_holds(current);
        match holds || current.is_none() && self.needs_document {
            true => Ok(current.unwrap_or_default()),
            false => Err(failed(current)),
        }
    }
}

fn failed(current: Option<Revision>) -> ApiError {
    let found = match current {
        Some(revision) => {
            message!("api-it-exists-with-revision", "it exists, with revision {revision}")
        }
        None => message!("api-it-does-not-exist", "it does not exist"),
    };
    let text = message!(
        "api-if-match-if-none-match",
        "If-Match or If-None-Match does not hold: {found}; nothing was changed"
    );
    ApiError::new(StatusCode::PRECONDITION_FAILED, "changed_meanwhile", text)
}

/// The revision of a document that was read; none if there is no such document.
pub(crate) async fn revision<T, E: Into<ApiError>>(
    read: impl Future<Output = Result<T, E>>,
    of: fn(T) -> Revision,
) -> Result<Option<Revision>, ApiError> {
    match read.await.map_err(Into::<ApiError>::into) {
        Ok(document) => Ok(Some(of(document))),
        Err(error) if error.status == StatusCode::NOT_FOUND => Ok(None),
        Err(error) => Err(error),
    }
}

impl<S: Send + Sync> FromRequestParts<S> for Preconditions {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _state: &S) -> Result<Self, ApiError> {
        Ok(Self {
            if_match: Tags::of(&parts.headers, header::IF_MATCH)?,
            if_none_match: Tags::of(&parts.headers, header::IF_NONE_MATCH)?,
            needs_document: parts.method != Method::PUT,
        })
    }
}

impl Argument for Preconditions {
    fn describe(operation: &mut Operation<'_>) {
        operation.fails(&[409, 412]);
        let text = "Only if it has one of these `ETag`s; with `*`, if it exists.";
        operation.header("If-Match", PATTERN, text);
        let text = "Only if it has none of these `ETag`s; with `*`, if it does not exist.";
        operation.header("If-None-Match", PATTERN, text);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_is_a_star_or_a_list_of_tags() {
        let of =
            |revisions: &[u64]| Some(Tags::Of(revisions.iter().map(|it| Revision(*it)).collect()));
        assert_eq!(Tags::parse("*", false), Some(Tags::Any));
        let list = r#""1" , W/"2",,"a,b", "+3", "4","#;
        assert_eq!(Tags::parse(list, false), of(&[1, 4]));
        assert_eq!(Tags::parse(list, true), of(&[1, 2, 4]));
        for wrong in ["", "12", "\"12", r#""1" "2""#, r#"*, "1""#, r#"w/"1""#] {
            assert_eq!(Tags::parse(wrong, true), None, "{wrong}");
        }
    }

    #[test]
    fn no_short_text_matches_a_revision_that_it_does_not_quote() {
        const LETTERS: [char; 8] = ['"', '1', ',', ' ', '*', 'W', '/', 'é'];
        for number in 0..LETTERS.len().pow(6) {
            let letter = |place| LETTERS[number / LETTERS.len().pow(place) % LETTERS.len()];
            let text: String = (0..6).map(letter).collect();
            if let Some(Tags::Of(revisions)) = Tags::parse(&text, true) {
                let is_quoted = |it: &Revision| text.contains(&format!("\"{it}\""));
                assert!(revisions.iter().all(is_quoted), "{text}");
            }
        }
    }
}
