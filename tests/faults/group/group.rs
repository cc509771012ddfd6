//! Three members on disks and behind proxies of their own, the faults that hit them, and their repair.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use portolan_tests::{
    Client, Daemon, Disk, Rng, Switchboard, WallClock, eventually, flip_bit, log_files, truncate,
};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::time::{sleep, timeout};

use crate::clients::Addresses;
use crate::plan::{Fault, PLACES};
use crate::{clocks, crowd, users};

/// A log so short that every schedule has snapshots and purges.
const CONFIG: &str = "
    [raft]
    snapshot_after = 300
    log_keep = 50
    log_chunk_bytes = 65536
    checkpoint_ms = 200
";

/// Enough for the data of a schedule many times over.
const DISK_BYTES: u64 = 96 << 20;

/// How long the group may take to be whole again, an operator's work included.
const MENDED_WITHIN: Duration = Duration::from_secs(90);
/// A request that changes the membership waits for members that catch up.
const CHANGE_WITHIN: Duration = Duration::from_secs(20);
/// A change of the voters waits up to 5 s for a leader, 12 s for its turn, and 10 s for its voters to be fit.
const CHANGE_BEGINS_WITHIN: Duration = Duration::from_secs(30);

/// The program that the members run.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Program<'a> {
    /// The daemon.
    Portolan,
    /// The member in `member/`, with a defect or without.
    Unsound { binary: &'a Path, defect: Option<&'a str> },
}

impl Program<'_> {
    /// How often a member that ends by itself is restarted before its error counts as final. The faults of
    /// an unsound member give it no reason to end.
    fn restarts(self) -> u32 {
        match self {
            Self::Portolan => 5,
            Self::Unsound { .. } => 0,
        }
    }

    fn can_be_replaced(self) -> bool {
        matches!(self, Self::Portolan)
    }
}

/// The group under test.
pub(crate) struct Group<'a> {
    program: Program<'a>,
    places: Vec<Place>,
    board: Switchboard,
    clocks: [WallClock; PLACES],
    addresses: Addresses,
    next_id: u64,
    rng: Rng,
    /// Until when a change that a client has hung up on may still have the leader hand over.
    changes_end: Instant,
    // Dropped last: the members end before their files go.
    home: TempDir,
}

/// A machine: its disk stays when the member there is replaced.
struct Place {
    member: Daemon,
    /// `None` if this system does not allow mounting one.
    disk: Option<Disk>,
    /// Whether the member has been seen as a voter. Only then can the others show that it was removed.
    has_joined: bool,
    /// The length of the member's log when it was last started.
    log_read: usize,
    restarts: u32,
}

impl Place {
    /// The last line that the member has logged since it was last started.
    fn last_words(&self) -> String {
        let said = self.member.log().split_off(self.log_read);
        said.lines().next_back().unwrap_or_default().to_owned()
    }
}

impl<'a> Group<'a> {
    /// Starts the group. The seed decides which bit is flipped, and the like.
    pub(crate) async fn start(program: Program<'a>, seed: u64) -> Self {
        let mut group = Self {
            program,
            places: Vec::new(),
            board: Switchboard::new(PLACES),
            clocks: Default::default(),
            addresses: Addresses::default(),
            next_id: 1,
            rng: Rng::new(seed),
            changes_end: Instant::now(),
            home: TempDir::new().expect("create a temporary directory"),
        };
        for place in 0..PLACES {
            let disk = Disk::where_allowed(DISK_BYTES);
            let mut member = group.new_member(place, disk.as_ref());
            if place > 0 {
                member = member.join(group.board.address(0));
            }
            group.places.push(Place { member, disk, has_joined: false, log_read: 0, restarts: 0 });
            group.run(place);
            group.places[place].member.ready().await;
        }
        // From now on the founder joins when it starts, like the others.
        let founder = group.places.remove(0);
        let member = founder.member.join(group.board.address(1));
        group.places.insert(0, Place { member, ..founder });
        group.settle().await.expect("a group that was just started");
        for disk in group.places.iter().filter_map(|place| place.disk.as_ref()) {
            disk.sync();
        }
        group
    }

    /// Where clients reach the members.
    pub(crate) fn addresses(&self) -> &Addresses {
        &self.addresses
    }

    /// Whether the members have disks that can fail.
    pub(crate) fn has_disks(&self) -> bool {
        self.places.iter().all(|place| place.disk.is_some())
    }

    fn new_member(&mut self, place: usize, disk: Option<&Disk>) -> Daemon {
        let id = self.next_id;
        self.next_id += 1;
        let member = Daemon::new(self.home.path(), id)
            .argument("--advertise")
            .argument(self.board.address(place));
        let member = match disk {
            Some(disk) => member.data_at(&disk.path().join("data")),
            None => member,
        };
        match self.program {
            Program::Portolan => self.clocks[place]
                .install(member)
                .config(&format!("{CONFIG}[limits]\nmax_live_bytes = {}\n", users::STORE_BYTES)),
            Program::Unsound { binary, defect } => {
                let member = member.program(binary);
                match defect {
                    Some(defect) => member.variable("PORTOLAN_DEFECT", defect),
                    None => member,
                }
            }
        }
    }

    fn client(&self, place: usize) -> Client {
        self.addresses.client(place)
    }

    /// Starts the member at a place, unless it is running.
    fn run(&mut self, place: usize) {
        let at = &mut self.places[place];
        if at.member.ended().is_none() && at.member.is_running() {
            return;
        }
        at.log_read = at.member.log().len();
        at.member.start();
        self.addresses.set(place, at.member.address());
        self.board.connect(place, &at.member);
    }

    fn kill(&mut self, place: usize) {
        let member = &mut self.places[place].member;
        if member.is_running() {
            member.kill9();
        }
    }

    /// Begins a fault.
    pub(crate) async fn begin(&mut self, fault: Fault, place: usize) {
        match fault {
            Fault::Killed => self.kill(place),
            Fault::Stopped => {
                if self.places[place].member.is_running() {
                    self.places[place].member.stop().await;
                }
            }
            Fault::Paused => {
                let member = &mut self.places[place].member;
                if member.ended().is_none() && member.is_running() {
                    member.pause();
                }
            }
            Fault::PowerCut => self.cut_power(&[place]).await,
            Fault::FullDisk if self.rng.below(2) == 0 => self.disk(place).exhaust(),
            Fault::FullDisk => self.disk(place).fill(),
            Fault::WrongClock => {
                let step = [-365 * 24, -8, 48, 365 * 24][self.rng.below(4) as usize];
                self.clocks[place].set(step * 3_600);
                clocks::is_noticed(&self.client(place)).await;
            }
            Fault::Unheard | Fault::Deaf | Fault::Isolated | Fault::Estranged => {
                for (from, to) in routes(fault, place) {
                    self.board.cut(from, to);
                }
            }
            Fault::SlowUplink => {
                self.board.uplink(place).limit(Some(2_000));
                users::write_much(&self.client(place)).await;
            }
            Fault::HalfChanged => {
                let clients: Vec<_> = (0..PLACES).map(|place| self.client(place)).collect();
                let id = self.places[place].member.id();
                users::leave_changes_half_done(&clients, id, &mut self.rng).await;
                self.changes_end = Instant::now() + CHANGE_BEGINS_WITHIN;
            }
            Fault::FullStore => users::fill_store(&self.client(place)).await,
            Fault::Crowd => self.crowd().await,
            Fault::Emptied => {
                self.kill(place);
                self.empty(place);
                self.run(place);
            }
            Fault::Removed => {
                // Whether it succeeds depends on the other faults; the group is repaired later.
                let _ = timeout(Duration::from_secs(3), self.remove(place)).await;
            }
            Fault::TornLog | Fault::FlippedLog | Fault::LostLog | Fault::OldCopy => {
                self.damage(fault, place).await;
            }
            Fault::AllKilled => (0..PLACES).for_each(|place| self.kill(place)),
            Fault::AllPowerCut => self.cut_power(&[0, 1, 2]).await,
        }
    }

    /// Ends a fault. [`Group::settle`] repairs its consequences.
    pub(crate) async fn end(&mut self, fault: Fault, place: usize) {
        match fault {
            Fault::Killed | Fault::Stopped | Fault::PowerCut => self.run(place),
            Fault::Paused => {
                if self.places[place].member.is_running() {
                    self.places[place].member.resume();
                }
            }
            Fault::FullDisk => {
                // A service manager restarts it while the disk is still full.
                self.run(place);
                sleep(Duration::from_secs(1)).await;
                self.disk(place).make_room();
                self.run(place);
            }
            Fault::Unheard | Fault::Deaf | Fault::Isolated | Fault::Estranged => {
                for (from, to) in routes(fault, place) {
                    self.board.mend(from, to);
                }
            }
            Fault::AllKilled | Fault::AllPowerCut => (0..PLACES).for_each(|place| self.run(place)),
            Fault::SlowUplink => self.board.uplink(place).limit(None),
            Fault::WrongClock => self.clocks[place].set(0),
            Fault::FullStore => users::make_room(&self.client(place)).await,
            Fault::Crowd
            | Fault::HalfChanged
            | Fault::Emptied
            | Fault::Removed
            | Fault::TornLog
            | Fault::FlippedLog
            | Fault::LostLog
            | Fault::OldCopy => {}
        }
    }

    async fn crowd(&self) {
        sleep(self.changes_end.saturating_duration_since(Instant::now())).await;
        let members = self.places.iter().map(|it| it.member.running().id());
        let _ahead = crowd::UsualPriority::of(members);
        let leader = self.leader().await;
        let (client, member) = (self.client(leader), &self.places[leader].member);
        let term =
            async || member.metrics().await.expect("the leader answers")["current_term"].clone();
        let before = term().await;
        assert!(before.is_u64());
        crowd::press(&client).await;
        let pause = member.sum("portolan_raft_longest_pause_seconds", "").await;
        eprintln!("         the leader's longest pause: {pause:.3} s");
        assert_eq!(term().await, before, "an election without a fault");
    }

    fn disk(&self, place: usize) -> &Disk {
        let disk = self.places[place].disk.as_ref();
        disk.expect("faults of disks are left out where there are none")
    }

    async fn cut_power(&mut self, places: &[usize]) {
        places.iter().for_each(|place| self.kill(*place));
        for place in places {
            self.disk(*place).cut_power().await;
        }
    }

    fn empty(&self, place: usize) {
        let data = self.places[place].member.data();
        if data.exists() {
            fs::remove_dir_all(data).expect("empty a data directory");
        }
    }

    /// Damages the directory of a member once the others hold all that it ever acknowledged.
    async fn damage(&mut self, fault: Fault, place: usize) {
        let data = self.places[place].member.data().to_owned();
        let copy = self.home.path().join("copy");
        self.kill(place);
        if fault == Fault::OldCopy {
            copy_directory(&data, &copy);
            self.run(place);
            sleep(Duration::from_millis(500 + self.rng.below(2_000))).await;
            self.kill(place);
        }
        self.others_hold_everything(place).await;
        if fault == Fault::OldCopy {
            self.empty(place);
            copy_directory(&copy, &data);
            // Whoever restores a copy waits until it is on the disk.
            if let Some(disk) = &self.places[place].disk {
                disk.sync();
            }
            fs::remove_dir_all(&copy).expect("remove the copy");
        } else {
            let mut files = log_files(&data);
            // A member that is killed as it begins a file leaves that empty, with nothing to damage.
            files.retain(|file| fs::metadata(file).is_ok_and(|it| it.len() > 0));
            let file = &files[self.rng.below(files.len() as u64) as usize];
            self.damage_log(fault, file, files.last().expect("there is one"));
        }
        self.run(place);
    }

    fn damage_log(&mut self, fault: Fault, any: &Path, newest: &Path) {
        let bytes = |file: &Path| fs::metadata(file).expect("a file's size").len();
        match fault {
            Fault::TornLog => {
                let bytes = bytes(newest);
                truncate(newest, 1 + self.rng.below(bytes.min(2_000) - 1));
            }
            Fault::FlippedLog => flip_bit(any, self.rng.below(bytes(any))),
            _ => fs::remove_file(any).expect("remove a log file"),
        }
    }

    /// Waits until the two others follow one of them, and have applied what it had.
    async fn others_hold_everything(&self, place: usize) {
        let others: Vec<usize> = (0..PLACES).filter(|other| *other != place).collect();
        let ids: Vec<u64> = others.iter().map(|other| self.places[*other].member.id()).collect();
        let last = eventually("one of the two others leads", async || {
            let metrics = self.metrics(&others).await?;
            let leader = metrics[0]["current_leader"].as_u64();
            let at = ids.iter().position(|id| Some(*id) == leader);
            let at = at.ok_or_else(|| format!("{leader:?} leads"))?;
            if metrics[1]["current_leader"] != metrics[0]["current_leader"] {
                return Err("they follow different leaders".to_owned());
            }
            Ok(metrics[at]["last_log_index"].as_u64())
        })
        .await;
        eventually("both have applied all of it", async || {
            for metrics in self.metrics(&others).await? {
                let applied = metrics["last_applied"]["index"].as_u64();
                if applied < last {
                    return Err(format!("{applied:?} of {last:?}"));
                }
            }
            Ok(())
        })
        .await;
    }

    async fn metrics(&self, places: &[usize]) -> Result<Vec<Value>, String> {
        let mut all = Vec::new();
        for place in places {
            all.push(self.places[*place].member.metrics().await?);
        }
        Ok(all)
    }

    /// The place of the leader, as soon as all members agree on one.
    pub(crate) async fn leader(&self) -> usize {
        eventually("all members follow one leader", async || {
            let metrics = self.metrics(&[0, 1, 2]).await?;
            let leader = &metrics[0]["current_leader"];
            if metrics.iter().any(|it| it["current_leader"] != *leader) {
                return Err("they follow different leaders".to_owned());
            }
            let place =
                self.places.iter().position(|place| Some(place.member.id()) == leader.as_u64());
            place.ok_or_else(|| format!("{leader} leads"))
        })
        .await
    }

    /// Waits until all members are voters and ready. Does only what a service manager does, and what an
    /// error tells the operator to do.
    ///
    /// # Errors
    /// What the group still lacks after a long time, or why a member does not stay.
    pub(crate) async fn settle(&mut self) -> Result<(), String> {
        let start = Instant::now();
        for place in &mut self.places {
            place.restarts = 0;
        }
        loop {
            let mut objection = None;
            for place in 0..PLACES {
                if let Err(reason) = self.mend(place).await {
                    let objection = objection.insert(format!("place {place}: {reason}"));
                    if self.places[place].restarts > self.program.restarts() {
                        return Err(objection.clone());
                    }
                }
            }
            let objection = match objection {
                Some(objection) => objection,
                None => match self.keep_voters().await {
                    Ok(()) => return Ok(()),
                    Err(objection) => objection,
                },
            };
            if start.elapsed() > MENDED_WITHIN {
                return Err(format!(
                    "the group is not whole {MENDED_WITHIN:?} after the last fault: {objection}"
                ));
            }
            sleep(Duration::from_millis(100)).await;
        }
    }

    /// Takes care of one member; returns what it still lacks.
    async fn mend(&mut self, place: usize) -> Result<(), String> {
        let at = &mut self.places[place];
        if let Some(status) = at.member.ended() {
            let said = at.last_words();
            if self.program.can_be_replaced() && says_to_join_again(&said) {
                return self.replace(place).await;
            }
            at.restarts += 1;
            if at.restarts > self.program.restarts() {
                return Err(format!("the member ends with {status} and names no repair: {said}"));
            }
        }
        self.run(place);
        let reason = match self.is_ready(place).await {
            Ok(()) => {
                let voters = self.voters(place).await?;
                if voters.contains(&json!(self.places[place].member.id())) {
                    self.places[place].has_joined = true;
                    return Ok(());
                }
                if self.places[place].has_joined && self.promote(place).await {
                    return Err("it was a learner".to_owned());
                }
                format!("the voters are {voters:?}")
            }
            Err(reason) => reason,
        };
        let is_out = says_to_join_again(&reason) || self.was_removed(place).await;
        if is_out && self.program.can_be_replaced() {
            return self.replace(place).await;
        }
        Err(reason)
    }

    /// Whether a learner could be made a voter.
    async fn promote(&self, place: usize) -> bool {
        let path = format!("/api/v1/members/{}/promote", self.places[place].member.id());
        let reply = self.client(place).send("POST", &path, &[], "").await;
        reply.is_ok_and(|reply| reply.status == 200)
    }

    /// Confirms the present voters, so that no change that was asked for earlier overlaps with the next faults.
    async fn keep_voters(&self) -> Result<(), String> {
        match self.program.can_be_replaced() {
            true => self.set_voters(0, 0..PLACES).await,
            false => Ok(()),
        }
    }

    async fn is_ready(&self, place: usize) -> Result<(), String> {
        let ready = self.client(place).send("GET", "/readyz", &[], "").await?;
        match ready.status {
            200 => Ok(()),
            _ => Err(ready.body),
        }
    }

    /// The voters that the member at a place knows, unless the membership is just changing.
    async fn voters(&self, place: usize) -> Result<Vec<Value>, String> {
        let metrics = self.metrics(&[place]).await?;
        let configs = &metrics[0]["membership_config"]["membership"]["configs"];
        match configs.as_array().map(Vec::as_slice) {
            Some([Value::Array(voters)]) => Ok(voters.clone()),
            _ => Err(format!("the voters are {configs}")),
        }
    }

    /// Whether another member, which is up to date, no longer has this one among its voters.
    async fn was_removed(&self, place: usize) -> bool {
        let id = json!(self.places[place].member.id());
        for other in (0..PLACES).filter(|other| *other != place) {
            if self.places[place].has_joined
                && self.is_ready(other).await.is_ok()
                && let Ok(voters) = self.voters(other).await
            {
                return !voters.contains(&id);
            }
        }
        false
    }

    /// Removes the member from the group, empties its directory, and lets it join as a new one.
    async fn replace(&mut self, place: usize) -> Result<(), String> {
        self.remove(place).await?;
        // A change of the voters does not remove a member that was demoted.
        let path = format!("/api/v1/members/{}", self.places[place].member.id());
        let reply = self.client((place + 1) % PLACES).send("DELETE", &path, &[], "").await?;
        if ![200, 204, 404].contains(&reply.status) {
            return Err(reply.complaint());
        }
        self.kill(place);
        self.empty(place);
        let neighbour = (place + 1) % PLACES;
        let disk = self.places[place].disk.take();
        let member = self.new_member(place, disk.as_ref()).join(self.board.address(neighbour));
        self.places[place] = Place { member, disk, has_joined: false, log_read: 0, restarts: 0 };
        self.run(place);
        Err("it joins as a new member".to_owned())
    }

    /// Takes a member out of the group, by way of another.
    async fn remove(&self, place: usize) -> Result<(), String> {
        let stay = (0..PLACES).filter(|other| *other != place);
        self.set_voters((place + 1) % PLACES, stay).await
    }

    async fn set_voters(
        &self,
        asked: usize,
        places: impl Iterator<Item = usize>,
    ) -> Result<(), String> {
        let ids: Vec<u64> = places.map(|place| self.places[place].member.id()).collect();
        let client = self.client(asked);
        let change = client.send("POST", "/change-membership", &[], json!(ids).to_string());
        let reply = timeout(CHANGE_WITHIN, change)
            .await
            .map_err(|_| "the membership does not change".to_owned())??;
        match reply.status {
            200 => Ok(()),
            _ => Err(reply.complaint()),
        }
    }

    /// Waits until all members have the same content, and checks that none of them ever panicked.
    pub(crate) async fn agree(&self) {
        eventually("all members show the same", async || {
            let first = self.client(0).read_all_stale().await?;
            for place in 1..PLACES {
                let other = self.client(place).read_all_stale().await?;
                if other != first {
                    return Err(format!("places 0 and {place} differ"));
                }
            }
            Ok(())
        })
        .await;
        for entry in fs::read_dir(self.home.path()).expect("list the members' homes") {
            let log = entry.expect("a member's home").path().join("log");
            let log = fs::read(&log).unwrap_or_default();
            let log = String::from_utf8_lossy(&log);
            let panic = log.lines().find(|line| line.contains("panicked"));
            assert_eq!(panic, None, "a member panicked");
        }
    }
}

/// Whether an error tells the operator to let the member join as a new one.
fn says_to_join_again(said: &str) -> bool {
    let ways = ["--join", "join again", "leave the id out"];
    ways.iter().any(|way| said.contains(way))
}

/// The routes that a fault of the network cuts: from whom, to whom.
fn routes(fault: Fault, place: usize) -> Vec<(usize, usize)> {
    let others = || (0..PLACES).filter(move |other| *other != place);
    let unheard = others().map(|other| (place, other));
    let deaf = others().map(|other| (other, place));
    let neighbour = (place + 1) % PLACES;
    match fault {
        Fault::Unheard => unheard.collect(),
        Fault::Deaf => deaf.collect(),
        Fault::Isolated => unheard.chain(deaf).collect(),
        _ => vec![(place, neighbour), (neighbour, place)],
    }
}

fn copy_directory(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("create a directory");
    for entry in fs::read_dir(from).expect("list a directory") {
        let entry = entry.expect("an entry");
        let target = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy_directory(&entry.path(), &target);
        } else {
            fs::copy(entry.path(), &target).expect("copy a file");
        }
    }
}
