//! The errors of the store and the group, with messages for the user.

use std::io;
use std::path::PathBuf;

use portolan_store::log::LogError;
use portolan_store::machine::IoError;
use portolan_store::raft::Membership;
use portolan_store::{Key, MemberId, Revision, Space};
use portolan_types::{Message, ToMessage, message};
use serde::{Deserialize, Serialize};

/// Why a request to the store or the group failed.
///
/// This error is sent between members, so that a forwarded request fails with the error of the member that refused it.
/// For compatibility, variants never change, and new ones go at the end.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, ToMessage, Serialize, Deserialize)]
pub enum Error {
    /// This daemon is a standby: it waits to be added to a group, and no group has added it yet.
    #[error(
        "member {id} belongs to no group yet: add it with `portolan member add {id} {addr}` (`/add-learner`) on a \
         member of the group"
    )]
    #[message("group-member-belongs-no-yet")]
    NotInitialised {
        /// The id of this member.
        id: MemberId,
        /// The address that this member advertises.
        addr: String,
    },
    /// No leader was found in time.
    #[error(
        "no leader within {waited_ms} ms: a majority of the voters must be up and reach one another; \
         stale reads still work with ?consistency=stale"
    )]
    #[message("group-no-leader-within-ms-majority")]
    NoLeader {
        /// How long the request waited.
        waited_ms: u64,
    },
    /// This member does not lead (any more); the request was not carried out.
    #[error("member {id} does not lead the group")]
    #[message("group-member-not-lead")]
    NotLeader {
        /// The member that was asked.
        id: MemberId,
        /// The current leader, as far as the asked member knows.
        leader: Option<MemberId>,
    },
    /// The deadline passed, or the connection to the leader broke, after the request was sent.
    #[error(
        "{what} was sent but not confirmed within {waited_ms} ms: it may or may not have happened; \
         read before you try again"
    )]
    #[message("group-sent-not-confirmed-within-ms")]
    UnknownOutcome {
        /// A description of the request whose outcome is unknown.
        what: Message,
        /// How long the request waited.
        waited_ms: u64,
    },
    /// A key did not have the revision that the transaction required; nothing was changed.
    #[error(
        "{space}/{key} is at revision {actual}, not {expected}: somebody changed it meanwhile; read it again"
    )]
    #[message("group-revision-not-somebody-changed-meanwhile-read")]
    GuardFailed {
        /// The keyspace of the key whose revision the transaction checked.
        space: Space,
        /// The key whose revision was not the one that the transaction expected.
        key: Key,
        /// The revision that the transaction's guard expected.
        expected: Revision,
        /// The revision found; zero where the key does not exist.
        actual: Revision,
    },
    /// A key or value is over its limit.
    #[error("the {what} is {bytes} bytes long; at most {limit} are accepted")]
    #[message("group-bytes-long")]
    TooLarge {
        /// Which item is too large: `key`, `value` or `transaction`.
        what: Message,
        /// The length of the oversized item, in bytes.
        bytes: u64,
        /// The maximum length, in bytes.
        limit: u64,
    },
    /// An empty key.
    #[error("the key is empty; give it at least one byte")]
    #[message("group-key-empty")]
    EmptyKey,
    /// The live data has reached its limit; deletes still work.
    #[error(
        "the store holds {live_bytes} bytes of live data and {limit} are allowed: delete keys, or raise \
         limits.max_live_bytes on every member"
    )]
    #[message("group-store-holds-bytes-live-data")]
    StoreFull {
        /// The total size of the keys and values in the store.
        live_bytes: u64,
        limit: u64,
    },
    /// The requested Raft membership includes ids that do not belong to the group yet.
    #[error("not members of the group yet: {ids}; add each with POST /add-learner [id, \"host:port\"] first", ids = list(ids))]
    #[message("group-not-members-yet")]
    NotMembers {
        /// The unknown ids.
        ids: Vec<MemberId>,
    },
    /// A membership without voters.
    #[error("a group needs at least one voter, and this would leave it none")]
    #[message("group-needs-least-one-voter")]
    EmptyMembership,
    /// The id belongs to a member with another address.
    #[error(
        "id {id} is taken by the member at {addr}: leave the id out to get one, or remove that member \
         first with `portolan member delete {id}`"
    )]
    #[message("group-id-taken-member-leave-id")]
    IdTaken {
        id: MemberId,
        /// The address of the member that already has the id.
        addr: String,
    },
    /// The member id was already assigned to a member with another data directory.
    #[error(
        "id {id} was given to another data directory before, and an id is given once: leave the id out to \
         get one, or take {next}"
    )]
    #[message("group-id-given-another-data-directory")]
    IdUsed {
        id: MemberId,
        /// The next member id that was never used, which the `IdUsed` error suggests instead.
        next: MemberId,
    },
    /// The member at this address has another data directory than the one that the group added.
    #[error(
        "member {id} at {addr} was added with another data directory, and this one does not have its data: \
         put that directory back, or remove the member with `portolan member delete {id} --server <another \
         member>`, empty this directory and join again without an id"
    )]
    #[message("group-member-added-another-data-directory")]
    Replaced { id: MemberId, addr: String },
    /// A membership change was refused, because the new voters could not commit without a member that is down or lags.
    /// Nothing was changed.
    #[error("member {id} {progress}, and without it the voters could not commit writes. Nothing was changed. Start it \
         and let it catch up, or leave it out; if a majority is lost for good, see `portolan recover --help`", progress = progress(*heard_ms, *lag))]
    #[message("group-member-without-voters-could-not")]
    NotFit {
        /// The member that is down or lags.
        id: MemberId,
        /// How many milliseconds ago the member last answered the leader; `None` if it never did.
        heard_ms: Option<u64>,
        /// How many log entries the member lacks.
        lag: u64,
    },
    /// A membership change has not been confirmed in time by a majority of the new set of voters.
    #[error(
        "{what} is not confirmed by a majority of the new voters after {waited_ms} ms, and nothing can be \
         stored before it is: start those that are down. If they are lost, stop this member and make it a \
         group of its own with `portolan recover`"
    )]
    #[message("group-not-confirmed-majority-new-voters")]
    Stalled {
        /// A description of the membership change.
        what: Message,
        /// How long the change has waited for confirmation.
        waited_ms: u64,
    },
    /// The member was removed from its group.
    #[error("member {id} was removed from the group, which goes on at {members}: ask there. To join again, empty this \
         member's data directory and start it with --join", members = members.join(", "))]
    #[message("group-member-removed-goes-ask-join")]
    Removed {
        /// The member that was removed.
        id: MemberId,
        /// The addresses of the group's members.
        members: Vec<String>,
    },
    /// The address belongs to a member with another id.
    #[error(
        "the address {addr} belongs to member {id} already; if that member is gone, remove it with `portolan member delete {id}`"
    )]
    #[message("group-address-belongs-member-already")]
    AddressTaken {
        addr: String,
        /// The member that already has the address.
        id: MemberId,
    },
    /// An address that is not `host:port`.
    #[error("\"{addr}\" is not an address: expected host:port")]
    #[message("group-not-address")]
    BadAddress {
        /// The text that was given as an address.
        addr: String,
    },
    /// Another membership change is in progress.
    #[error("another membership change is in progress; try again when it is done")]
    #[message("group-another-membership-change-progress")]
    ChangeInProgress,
    /// The member to be added did not accept or did not answer.
    #[error("member {id} at {addr} cannot be added: {reason}")]
    #[message("group-member-cannot-added")]
    CannotAdd {
        id: MemberId,
        addr: String,
        /// Why the member could not be added.
        reason: Message,
    },
    /// A different member than the expected one answers at the address.
    #[error("member {asked} was expected there, but member {found} answers")]
    #[message("group-member-expected-member-answers")]
    WrongMember {
        /// The expected member.
        asked: MemberId,
        /// The member that answers.
        found: MemberId,
    },
    /// The calling member and the called member belong to different groups.
    #[error(
        "member {id} there belongs to group {group}, not to {asked}: its data directory was emptied, or is \
         another group's"
    )]
    #[message("group-member-belongs-not-data-directory")]
    OtherGroup {
        /// The member that answers.
        id: MemberId,
        group: String,
        /// The group of the member that asked.
        asked: String,
    },
    /// The called member does not know this kind of message, because it runs an older release.
    #[error(
        "the member that was asked does not know this request (message {kind}): upgrade all members to the same \
         release"
    )]
    #[message("group-member-asked-not-know-request")]
    UnknownMessage { kind: u8 },
    /// This daemon has no handler for questions on this topic, because it runs another release.
    #[error(
        "questions on {topic:?} are not answered here: upgrade all members to the same release"
    )]
    #[message("group-questions-not-answered-here")]
    UnknownTopic { topic: String },
    /// A snapshot that did not arrive completely.
    #[error("the snapshot is refused: {reason}")]
    #[message("group-snapshot-is-refused")]
    BadSnapshot { reason: Message },
    /// One of the group's own records in the store cannot be read.
    #[error("{reason}")]
    Unreadable {
        /// Which record cannot be read, and why.
        reason: Message,
    },
    /// This member is stopping.
    #[error("this member is shutting down")]
    #[message("group-member-shutting-down")]
    ShuttingDown,
    /// This member's disk or Raft core failed; the daemon must be restarted.
    #[error("member {id} has stopped: {reason}")]
    #[message("group-member-has-stopped")]
    Stopped {
        id: MemberId,
        /// What the Raft core reported.
        reason: Message,
    },
    /// This member failed or stopped while the request was being carried out.
    #[error("{what} may or may not have happened: {reason}; read before you try again")]
    #[message("group-may-may-not-happened")]
    Interrupted {
        /// A description of the interrupted request.
        what: Message,
        /// What interrupted the request.
        reason: Message,
    },
    /// A member that is said to have moved still runs at its old address.
    #[error(
        "member {id} still runs at {addr}: stop it there before it is started elsewhere; if this is a copy of \
         its data directory, remove the copy"
    )]
    #[message("group-member-still-runs-stop-before")]
    StillThere {
        id: MemberId,
        /// The old address, at which the member still runs.
        addr: String,
    },
    /// A member's address cannot be changed. Nothing was changed.
    #[error("member {id} cannot move to {addr}: {reason}")]
    #[message("group-member-cannot-move")]
    CannotMove {
        id: MemberId,
        /// The new address.
        addr: String,
        /// Why the member cannot move, and what to do about it.
        reason: Message,
    },
    /// Leadership was not handed over as requested.
    #[error("leadership was not handed over: {reason}")]
    #[message("group-leadership-not-handed-over")]
    NotHandedOver {
        /// Why leadership was not handed over, and what to do about it.
        reason: Message,
    },
    /// A new member runs a release that is too old to read what the group writes.
    #[error(
        "member {id} runs portolan {release}, and its group needs portolan {needed} or newer: start it again with \
         that"
    )]
    #[message("group-member-runs-portolan-needs-portolan")]
    TooOld {
        id: MemberId,
        release: String,
        /// The oldest release that the group accepts.
        needed: String,
    },
    /// Two members whose releases are too far apart.
    #[error(
        "member {id} and the one that calls it have no protocol in common: {called}, and {caller}. Stop all \
         members, and start them all with the newer release"
    )]
    #[message("group-member-one-calls-no-protocol")]
    NoCommonProtocol {
        /// The member that was called.
        id: MemberId,
        /// The protocol versions that the called member speaks.
        called: Message,
        /// The protocol versions that the calling member speaks.
        caller: Message,
    },
    /// An error that only a newer release knows, passed on as the text of the member that raised it.
    #[error("{sentence}")]
    Newer {
        /// The text of an error that this release does not know, as sent by a member that runs a newer release.
        sentence: Message,
    },
    /// A write was refused because replicating it over slow links would delay all later writes for too long. Nothing
    /// was changed.
    #[error("the links between the members carry about {capacity} bytes in {within_ms} s, too little for a write of {bytes} bytes \
         behind {waiting} that wait: later writes would wait longer than that. Nothing was changed. Write less at \
         once, or try again when the links are less busy", within_ms = within_ms / 1_000)]
    #[message("group-links-between-members-carry-about")]
    LinkTooSlow {
        /// The write's size.
        bytes: u64,
        /// The size of earlier writes that are not committed yet.
        waiting: u64,
        /// How many bytes the links between members were measured to carry in `within_ms`.
        capacity: u64,
        /// The longest time that a write may take to reach the other members.
        within_ms: u64,
    },
    /// A write for which a voter's disk has no room; deletes and failovers still work.
    #[error(
        "the disk of member {id} is too full for this write, and nothing was changed: delete keys, or make room on \
         the file system of its data directory"
    )]
    #[message("group-disk-member-too-full-write")]
    DiskFull {
        /// The member whose disk is full.
        id: MemberId,
    },
    /// The calling member is older than the called member's previous release. The caller does not know this error, and
    /// shows its text.
    #[error(
        "member {id} runs portolan {release}, and portolan {caller} is too old for a group with it. Stop all members, \
         and start them all with portolan {release}. To go back instead, start the upgraded members with their old \
         program; that works until all have been upgraded"
    )]
    #[message("group-caller-too-old")]
    CallerTooOld {
        /// The member that was called.
        id: MemberId,
        /// The release of the called member.
        release: String,
        /// The release of the calling member.
        caller: String,
    },
    /// The group's feature level is older than the previous release, and cannot rise. Nothing was changed.
    #[error(
        "the upgrade from portolan {from} is unfinished, and portolan {to} serves only stale reads until all members \
         run it: {members}. Start every member with portolan {to}, or remove one that is gone for good with `portolan \
         member delete`. To go back instead, start the upgraded members with their old program"
    )]
    #[message("group-upgrade-unfinished")]
    UpgradeUnfinished {
        /// The release of the group's feature level.
        from: String,
        /// The release of this member.
        to: String,
        /// Which members are missing or too old.
        members: Message,
    },
}

impl Error {
    /// Creates the error that says that member `id` was removed. It lists the addresses of the remaining members in
    /// `membership`.
    pub(crate) fn removed(id: MemberId, membership: &Membership) -> Self {
        let members = addresses(membership);
        Self::Removed { id, members }
    }

    pub(crate) fn cannot_add(id: MemberId, addr: &str, reason: Message) -> Self {
        Self::CannotAdd { id, addr: addr.to_owned(), reason }
    }
}

pub(crate) fn addresses(membership: &Membership) -> Vec<String> {
    let nodes = membership.nodes();
    nodes.map(|(_, node)| node.addr.clone()).collect()
}

fn progress(heard_ms: Option<u64>, lag: u64) -> Message {
    let heard = match heard_ms {
        None => message!("group-has-never-been-heard", "has never been heard"),
        Some(ms) => message!("group-heard-ms-ago", "was heard {ms} ms ago"),
    };
    message!("group-lacks-log-entries", "{heard} and lacks {lag} log entries")
}

fn list(ids: &[MemberId]) -> String {
    ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

/// Why a member could not start.
#[derive(Debug, thiserror::Error, ToMessage)]
pub enum StartError {
    /// The system refused access to a file or directory.
    #[error(transparent)]
    Io(#[from] IoError),
    /// Another process has locked the data directory.
    #[error(
        "the data directory {} is held by another process; stop that daemon, or give this one another \
         --data",
        path.display()
    )]
    Locked {
        /// The data directory.
        path: PathBuf,
    },
    /// A group can only be founded in an empty data directory, and this one already has a member.
    #[error(
        "the data directory {} belongs to member {id} already: start it with `portolan serve`, or name an \
         empty directory with --data",
        path.display()
    )]
    Founded {
        /// The data directory.
        path: PathBuf,
        /// The member that the data directory belongs to.
        id: MemberId,
    },
    /// The data directory belongs to another id.
    #[error(
        "the data directory {} belongs to member {found}, not {wanted}: start with --id {found}, or give \
         member {wanted} a --data of its own",
        path.display()
    )]
    WrongId {
        /// The data directory.
        path: PathBuf,
        /// The member id that is stored in the data directory.
        found: MemberId,
        /// The member id that the daemon was started with, which differs from the id in the data directory.
        wanted: MemberId,
    },
    /// The member runs already, from another copy of this directory.
    #[error(
        "member {id} still runs at {addr}, so {} is a copy of its data directory, which must not run as well. To \
         move the member, stop it there first; to add another one, start it with an empty --data and \
         --join {addr}",
        data.display()
    )]
    RunsElsewhere {
        id: MemberId,
        /// The address at which the member is already running.
        addr: String,
        /// The data directory.
        data: PathBuf,
    },
    /// A daemon that waits to be added to a group (a standby) was started without a member id.
    #[error("--standby needs --id: the group will add this member under the id that it runs with")]
    StandbyWithoutId,
    /// This daemon's release is older than the group requires.
    #[error(
        "this is portolan {release}, and the group of {} needs portolan {needed} or newer: start this member with \
         that. Once all members of a group are upgraded, there is no way back",
        path.display()
    )]
    TooOld {
        /// The data directory.
        path: PathBuf,
        /// This daemon's release.
        release: String,
        /// The oldest release that can read the directory.
        needed: String,
    },
    /// `member.json` cannot be read.
    #[error("{} is damaged: {reason}; restore it from a backup, or empty the data directory and join the group again", path.display())]
    BadMemberFile { path: PathBuf, reason: Message },
    /// The key file is missing or damaged.
    #[error(
        "{} is missing or damaged: {reason}; copy it from another member (every member holds the same key), or \
         put an exported key back with `portolan key import`",
        path.display()
    )]
    BadKeyFile { path: PathBuf, reason: Message },
    /// The log is damaged.
    #[error(transparent)]
    DamagedLog(LogError),
    /// The directory is an old copy: it lacks votes or entries that its member has confirmed since.
    #[error(
        "{} is an old copy of member {id}'s directory: what that member promised and acknowledged since is \
         not in it. Put the newest directory back, or remove member {id} from the group with `portolan member \
         delete {id}`, empty {} and start it with --join <another member>, without --id",
        data.display(), data.display()
    )]
    OldCopy {
        id: MemberId,
        /// The data directory.
        data: PathBuf,
    },
    /// The checkpoint (the on-disk copy of the state) is lost, and the Raft log does not reach back far enough to
    /// rebuild it.
    #[error(
        "the checkpoint in {} is lost and the log begins after entry {purged}; no other member could give \
         a snapshot ({reason}). Start it again when another member is up; alone: restore {} from a backup",
        checkpoint.display(), data.display()
    )]
    LostCheckpoint {
        /// Where the checkpoint was expected.
        checkpoint: PathBuf,
        /// The data directory.
        data: PathBuf,
        /// The last entry that was purged from the log.
        purged: u64,
        /// Why no other member could provide a snapshot.
        reason: Message,
    },
    /// The data directory to recover does not belong to a member of any Raft group.
    #[error(
        "{} holds no member of a group: there is nothing to recover. Name the data directory of a member \
         that has stopped",
        path.display()
    )]
    NothingToRecover { path: PathBuf },
    /// The named member is not in the group.
    #[error(
        "member {id} is not in the group of {}, whose members are {members:?}",
        path.display()
    )]
    NoSuchMember {
        /// The unknown member.
        id: MemberId,
        /// The data directory.
        path: PathBuf,
        /// The members' ids.
        members: Vec<MemberId>,
    },
    /// The data directory for a new group is not empty.
    #[error(
        "{} is not empty: a new group needs a data directory of its own, so that no data is lost",
        path.display()
    )]
    NotEmpty { path: PathBuf },
    /// The group refused this member.
    #[error("the group at {addr} refuses this member: {reason}")]
    Refused {
        /// The address that was asked.
        addr: String,
        /// The group's reason for the refusal.
        reason: Error,
    },
    /// Joining a group at an address other than loopback needs an invitation.
    #[error(
        "joining the group at {addr} needs an invitation: run `portolan member invite` on a member, and start \
         this one with --join and the text that it prints"
    )]
    InvitationNeeded {
        /// The address of the group.
        addr: String,
    },
    /// The group refused the invitation, or its release does not work with this daemon's.
    #[error("the group at {addr} does not accept this member: {reason}")]
    NotInvited {
        /// The address at which this member asked to join the group.
        addr: String,
        /// Why the daemon cannot join.
        reason: Message,
    },
    /// The daemon at the address does not belong to the group that issued the invitation.
    #[error(
        "what answers at {addr} is not the group that sent the invitation, or the group has rotated its \
         certificate authority since: {reason}. Nothing was sent to it. Print a new invitation with `portolan \
         member invite`"
    )]
    OtherAuthority {
        /// The address that was asked.
        addr: String,
        /// What is wrong with the certificate of the daemon that answered.
        reason: Message,
    },
    /// The certificates of the group or of this daemon cannot be used.
    #[error("the certificates cannot be used: {reason}")]
    Certificates {
        /// What is wrong with the certificates.
        reason: Message,
    },
    /// This member needs TLS, but its group was created without it. Without certificates, the members cannot reach one
    /// another to create a certificate authority.
    #[error(
        "member {id} has to speak TLS with the others, and has no certificate of its group: start all members once \
         with `insecure = true`, and without `access.required`, until `portolan tls show` lists a certificate for \
         each. Then start them as now"
    )]
    Uncertified { id: MemberId },
    /// Options that contradict each other or openraft's rules.
    #[error("raft settings: {0}")]
    Options(String),
    /// The Raft core did not start.
    #[error("the Raft core did not start: {0}")]
    Raft(String),
}

impl From<LogError> for StartError {
    fn from(error: LogError) -> Self {
        match error {
            LogError::Io(error) => Self::Io(error),
            damaged @ LogError::Damaged { .. } => Self::DamagedLog(damaged),
        }
    }
}

impl StartError {
    pub(crate) fn io(
        action: &'static str,
        path: impl Into<PathBuf>,
    ) -> impl FnOnce(io::Error) -> Self {
        move |source| IoError::context(action, path)(source).into()
    }

    pub(crate) fn raft(error: impl ToString) -> Self {
        Self::Raft(error.to_string())
    }
}
