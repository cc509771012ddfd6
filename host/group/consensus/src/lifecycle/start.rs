//! Starting a member: its directory, its log, its state, its Raft core.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use portolan_store::log::LogStore;
use portolan_store::{
    Boot, Checkpoint, CheckpointError, Checkpointer, Incarnation, MemberNode, Raft, State,
    StateMachine, Store,
};
use portolan_types::{Message, message};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::certificates::renewal;
use crate::clock::{self, ClockState};
use crate::directory::{DataDir, Group, MemberFile};
use crate::election::eligibility::may_campaign;
use crate::election::heartbeats;
use crate::error::StartError;
use crate::history::{self, HistoryChecker, boots, match_index};
use crate::lifecycle::budget::DiskBudget;
use crate::lifecycle::disk::{self, Directories};
use crate::lifecycle::room::{self, Rooms};
use crate::lifecycle::{LifecycleState, compaction};
use crate::member::read_gate::ReadGate;
use crate::member::write_gate::WriteGate;
use crate::member::{Core, Inner, Leadership, Member, backpressure, forward, quorum_check};
use crate::membership::{invitation, join, moving, rejoin, voter_change};
use crate::monitor::telemetry::Telemetry;
use crate::monitor::{observe, pauses, round_trips};
use crate::offline::founding::found_in;
use crate::options::{Options, StartMode};
use crate::peers::{Peers, RefusalLog};
use crate::upgrade::{FeatureLevel, UpgradeState, Versions, raise};

pub(crate) async fn start(options: Options, versions: Versions) -> Result<Member, StartError> {
    let config = Arc::new(options.raft.to_openraft()?);
    let telemetry = Telemetry::register(&options.registry)
        .map_err(|error| StartError::Options(error.to_string()))?;
    let telemetry = Arc::new(telemetry);
    let limit = i64::try_from(options.limits.max_live_bytes);
    telemetry.limit_bytes.set(limit.unwrap_or(i64::MAX));

    let dir = DataDir::open(&options.data)?;
    room::make_room(&dir)?;
    // From here on, the daemon's listener can speak TLS.
    options.tls.open(&dir.tls()?)?;
    let mut group = identify(dir, &options, &versions).await?;
    group.versions = versions;
    let group = Arc::new(group);
    // Check that this daemon supports the group's data formats before opening the log. An older daemon would mistake a
    // newer log for a damaged one.
    if let Some(features) = group.file().features {
        features.check(&group.versions, group.dir.path())?;
    }
    invitation::offer(&group)?;

    // Record this start in `member.json` before the member votes or acknowledges any entry.
    let boot = Boot::after(group.file().boot);
    group.update(|file| boots::begin(file, boot))?;

    let log = open_log(&group, options.raft.log_chunk_bytes, &telemetry)?;
    let (checkpoint, state) = open_checkpoint(&group, &log).await?;
    if let Some(features) = FeatureLevel::of(&state) {
        features.check(&group.versions, group.dir.path())?;
    }
    renewal::renew(&group, &state);
    renewal::check(&group)?;
    let directories = Directories::of(group.dir.path(), [group.dir.log(), group.dir.state()])
        .map_err(StartError::io("look at", group.dir.path()))?;
    let budget = Arc::new(DiskBudget::new(
        group.dir.path().to_owned(),
        [group.dir.log(), group.dir.state()],
    ));
    let room =
        budget.settle(state.live_bytes()).map_err(StartError::io("look at", group.dir.path()))?;

    let store = Store::new(state, &checkpoint, &log);
    let interval = Duration::from_millis(options.raft.checkpoint_ms);
    let metrics = telemetry.checkpoint.clone();
    let checkpointer = Checkpointer::start(checkpoint, store.clone(), interval, metrics)
        .map_err(StartError::io("start the checkpoint thread of", group.dir.state()))?;

    let peers = Peers::new(group.clone(), &options.raft, telemetry.clone());
    let machine = StateMachine::new(
        store.clone(),
        checkpointer.clone(),
        log.clone(),
        peers.retention.clone(),
    );
    let raft = Raft::new(group.id, config, peers.clone(), log.clone(), machine)
        .await
        .map_err(StartError::raft)?;
    found(&raft, &group).await?;
    let membership = raft
        .with_raft_state(|state| state.membership_state.effective().membership().clone())
        .await
        .map_err(StartError::raft)?;
    let checker = HistoryChecker::new(group.clone(), log.clone(), store.clone());
    let checked = async {
        let old_address = moving::check(&membership, &group).await?;
        history::check(&checker, &log, &options.raft).await?;
        Ok(old_address)
    };
    let old_address = match checked.await {
        Ok(old_address) => old_address,
        Err(error) => {
            // Ignore a failed shutdown of Raft: it does no harm, because the member has taken no part in the group yet.
            let _ = raft.shutdown().await;
            return Err(error);
        }
    };
    raft.runtime_config().elect(may_campaign(&membership, &group));

    let (leadership_sender, leadership) = watch::channel(Leadership::default());
    let (disk_sender, disk) = watch::channel(None);
    let (read_gate, gate_inbox) = ReadGate::new();
    let inventory = log.inventory();
    let core = Core {
        group: group.clone(),
        raft: raft.clone(),
        store,
        log,
        peers,
        options: options.raft,
        telemetry: telemetry.clone(),
        refusals: RefusalLog::new(),
        leadership,
        leader_contact: Default::default(),
        stop: CancellationToken::new(),
    };
    let member = Member::of(Arc::new(Inner {
        core,
        limits: options.limits,
        read_gate,
        quorum_check: Default::default(),
        write_gate: WriteGate::start(raft.clone()),
        rpc_handlers: Default::default(),
        workers: Default::default(),
        change_lock: Default::default(),
        lifecycle: LifecycleState {
            checkpointer: checkpointer.clone(),
            failure: watch::Sender::new(None),
            disk,
            rooms: Rooms::new(room),
            budget,
        },
        renewal: Default::default(),
        checker,
        match_indexes: Default::default(),
        round_trips: Default::default(),
        activity: Arc::default(),
        clock: ClockState::new(),
        commit_times: Default::default(),
        upgrade: UpgradeState::new(group.file().features, options.awaits_level_check),
    }));
    match_index::answer(&member);
    history::answer(&member);
    moving::answer(&member);
    backpressure::answer(&member);
    quorum_check::answer(&member);
    rejoin::answer(&member);
    room::answer(&member);

    let (weak, stop) = (member.downgrade(), &member.core().stop);
    tokio::spawn(observe::report_end(
        raft.clone(),
        leadership_sender.subscribe(),
        checkpointer,
        weak.clone(),
    ));
    tokio::spawn(heartbeats::run(raft.clone(), member.timing(), Arc::clone(&member.0.activity)));
    tokio::spawn(observe::follow_leadership(
        raft,
        group.clone(),
        member.core().peers.clone(),
        telemetry,
        leadership_sender,
    ));
    tokio::spawn(observe::follow_core(weak.clone()));
    tokio::spawn(disk::follow_disk(weak.clone(), directories, inventory, disk_sender));
    tokio::spawn(compaction::follow(weak.clone()));
    let longest = member.core().telemetry.longest_pause_seconds.clone();
    tokio::spawn(pauses::measure(
        longest,
        Arc::clone(&member.0.activity),
        stop.clone(),
        tokio::time::Instant::now(),
    ));
    tokio::spawn(boots::report(weak.clone(), boot));
    tokio::spawn(match_index::follow(weak.clone()));
    tokio::spawn(history::follow(weak.clone()));
    tokio::spawn(raise::follow(weak.clone()));
    tokio::spawn(voter_change::follow(weak.clone()));
    tokio::spawn(forward::run_read_gate(weak.clone(), gate_inbox));
    tokio::spawn(round_trips::measure(weak.clone()));
    if let Some(old) = old_address {
        tokio::spawn(moving::announce(weak.clone(), old));
    }
    clock::start(&member).await;
    member.0.renewal.start(weak.clone(), stop.clone());
    if !group.file().joining.is_empty() {
        tokio::spawn(join::take_role(weak));
    }
    Ok(member)
}

/// Reads this member's identity from its directory, or creates one according to the start mode.
async fn identify(
    dir: DataDir,
    options: &Options,
    versions: &Versions,
) -> Result<Group, StartError> {
    if let Some(file) = dir.read_member()? {
        if let Some(wanted) = options.id.filter(|wanted| *wanted != file.id) {
            let path = dir.path().to_path_buf();
            return Err(StartError::WrongId { path, found: file.id, wanted });
        }
        let key = file.cluster.map(|_| dir.read_key()).transpose()?;
        return Ok(Group::new(dir, options, file, key));
    }
    match &options.start {
        StartMode::Bootstrap => {
            let (file, key, _) = found_in(&dir, options.id)?;
            tracing::info!(id = file.id, "founding a group of one");
            Ok(Group::new(dir, options, file, Some(key)))
        }
        StartMode::Standby => {
            let id = options.id.ok_or(StartError::StandbyWithoutId)?;
            let file = MemberFile::new(id, Incarnation::random(), None);
            let group = Group::new(dir, options, file, None);
            group.persist()?;
            tracing::info!(id, "standing by for a group to add this member");
            Ok(group)
        }
        StartMode::Join(addresses) => join::ask_to_join(dir, options, versions, addresses).await,
        StartMode::Invited(invitation) => invitation::join(dir, options, invitation).await,
    }
}

/// Opens the log, and records in `member.json` that a log must exist from then on.
fn open_log(group: &Group, file_bytes: u64, telemetry: &Telemetry) -> Result<LogStore, StartError> {
    let log = group.dir.open_log(&group.file(), file_bytes, telemetry)?;
    group.update(|file| file.has_log = true)?;
    Ok(log)
}

/// Opens the checkpoint (the store's on-disk state). If it is damaged or missing, the state is rebuilt from the Raft
/// log if that is complete, or else fetched from another member. The damaged files are moved aside only once a
/// replacement is available.
async fn open_checkpoint(group: &Group, log: &LogStore) -> Result<(Checkpoint, State), StartError> {
    let path = group.dir.state();
    let purged = log.purged();
    let error = match Checkpoint::open(&path) {
        Ok((checkpoint, state)) if state.applied >= purged => return Ok((checkpoint, state)),
        // The checkpoint is older than the last entry that was purged from the Raft log. So it must have lost its
        // files, and was opened empty.
        Ok(_) => CheckpointError::Behind,
        Err(error) => error,
    };
    let lost = |reason: Message| StartError::LostCheckpoint {
        checkpoint: path.clone(),
        data: group.dir.path().to_path_buf(),
        purged: purged.map_or(0, |id| id.index),
        reason,
    };
    let failed = |error: CheckpointError| match error {
        CheckpointError::Io(error) => StartError::io("use the checkpoint in", &path)(error),
        error => lost(Message::verbatim(error)),
    };
    if let CheckpointError::Io(_) = error {
        return Err(failed(error));
    }
    let image = match purged {
        Some(purged) => {
            let pulled = join::pull_state(group, purged).await;
            Some(pulled.map_err(|reason| lost(message!("{error}; {reason}")))?)
        }
        None => None,
    };
    let aside = Checkpoint::set_aside(&path).map_err(StartError::io("put aside", &path))?;
    tracing::error!(
        %error, aside = %aside.display(),
        "the checkpoint is damaged and was put aside; rebuilding it"
    );
    let (mut checkpoint, state) = Checkpoint::open(&path).map_err(failed)?;
    let Some(image) = image else {
        return Ok((checkpoint, state));
    };
    checkpoint.rewrite(&image.0).map_err(failed)?;
    Ok((checkpoint, (*image.0).clone()))
}

/// Writes the first membership of a group that is being founded. The group has this release's feature level from the
/// start, so its first requests do not wait for a raise.
async fn found(raft: &Raft, group: &Group) -> Result<(), StartError> {
    if !group.file().founding {
        return Ok(());
    }
    if !raft.is_initialized().await.map_err(StartError::raft)? {
        let node = MemberNode::new(group.advertise.clone(), group.incarnation());
        let members = BTreeMap::from([(group.id, node)]);
        raft.initialize(members).await.map_err(StartError::raft)?;
    }
    group.update(|file| {
        file.founding = false;
        file.features = Some(FeatureLevel::new(group.versions.features, &group.versions));
    })
}
