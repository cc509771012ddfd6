//! The trait through which each subsystem of the daemon reports its problems and warnings.

use std::fmt::Display;
use std::time::Duration;

use portolan_types::{MemberId, Message, Trouble, TroubleKind, message};
use tokio::time::timeout;

/// The time limit for reading the status of each subsystem. Clients give up after five seconds.
const TIME_LIMIT: Duration = Duration::from_secs(3);

/// A subsystem of the daemon that reports its problems and warnings to the status.
pub(crate) trait ConditionSource {
    /// The name of this subsystem, in the plural. If its state cannot be read, the status reports the problem "NAME are
    /// not known".
    const SUBJECT: &'static str;

    /// The data that the status shows for this subsystem, besides its problems.
    type View;

    /// Why the subsystem's state cannot be read.
    type Error: Display;

    /// Reads this subsystem's state. Returns the data that the status shows for it, and its problems and warnings.
    /// `member` is the id of the local member.
    async fn conditions(&self, member: MemberId) -> Result<(Self::View, Conditions), Self::Error>;
}

/// The problems and warnings of one or more subsystems.
#[derive(Debug, Default)]
pub(crate) struct Conditions {
    pub(crate) troubles: Vec<Trouble>,
    /// Warnings about settings that are in effect but may be unintended.
    pub(crate) warnings: Vec<Message>,
}

impl Conditions {
    /// Reads a subsystem's status data, problems and warnings. If the read fails or times out, returns no data and one
    /// problem that reports the failure.
    pub(crate) async fn of<S: ConditionSource>(
        source: &S,
        member: MemberId,
    ) -> (Option<S::View>, Self) {
        let reason = match timeout(TIME_LIMIT, source.conditions(member)).await {
            Ok(Ok((view, conditions))) => return (Some(view), conditions),
            Ok(Err(error)) => Message::verbatim(error),
            Err(_) => message!(
                "status-no-answer-within",
                "no answer within {seconds} s",
                seconds = TIME_LIMIT.as_secs()
            ),
        };
        let text = message!(
            "status-are-not-known",
            "{subject} are not known: {reason}",
            subject = Message::word(S::SUBJECT)
        );
        let unknown = Trouble::new(TroubleKind::Unknown, S::SUBJECT, text);
        (None, Self::from_iter([unknown]))
    }

    /// Merges in the problems and warnings of another subsystem, and returns the data that the status shows for it.
    pub(crate) fn add<V>(&mut self, (view, other): (V, Self)) -> V {
        self.troubles.extend(other.troubles);
        self.warnings.extend(other.warnings);
        view
    }
}

impl FromIterator<Trouble> for Conditions {
    fn from_iter<I: IntoIterator<Item = Trouble>>(troubles: I) -> Self {
        Self { troubles: Vec::from_iter(troubles), warnings: Vec::new() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A fake subsystem that reports its status after this many seconds, with this result.
    struct Slow(u64, Result<(), &'static str>);

    impl ConditionSource for Slow {
        const SUBJECT: &'static str = "things";
        type View = ();
        type Error = &'static str;

        async fn conditions(&self, _: MemberId) -> Result<((), Conditions), Self::Error> {
            tokio::time::sleep(Duration::from_secs(self.0)).await;
            self.1.map(|()| ((), Conditions::default()))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_source_that_fails_or_hangs_is_a_trouble() {
        let read = async |source| {
            let (view, found) = Conditions::of(&source, 1).await;
            (view, Vec::from_iter(found.troubles.into_iter().map(|it| it.message)))
        };
        assert_eq!(read(Slow(2, Ok(()))).await, (Some(()), vec![]));
        for (source, reason) in
            [(Slow(0, Err("broken")), "broken"), (Slow(4, Ok(())), "no answer within 3 s")]
        {
            assert_eq!(
                read(source).await,
                (None, vec![Message::verbatim(format!("things are not known: {reason}"))])
            );
        }
    }
}
