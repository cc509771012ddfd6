//! Checks compatibility with the messages that each release has sent: `tests/fixtures/<release>/frames.txt` has a name
//! and a frame per line.
//!
//! Each recorded frame must decode to the sample of the same name, for as long as its protocol version is supported.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::{env, fs};

use bytes::Bytes;
use openraft::alias::LeaderIdOf;
use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, TransferLeaderRequest, VoteRequest, VoteResponse,
};
use openraft::vote::{RaftLeaderId, RaftVote};
use portolan_store::raft::{Command, Entry, LogId, Membership, Payload, TypeConfig, Vote};
use portolan_store::{
    Boot, Chunker, ClusterId, Image, Incarnation, MemberNode, Record, Revision, Space, State, Txn,
};

use super::answer::{decode, encode};
use super::message::*;
use super::raft_messages::{AppendReply, RequestVote};
use crate::error::Error;
use crate::membership::change::MembershipChange;
use crate::transport::{Direction, Frame, NOT_AGREED, Part};
use crate::upgrade::Versions;

const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fixtures");

struct Sample {
    name: String,
    frame: Frame,
    /// Decodes a body as this sample's message type, and encodes it again.
    again: fn(&[u8]) -> Option<Bytes>,
}

fn sample<M: PeerRequest>(
    name: String,
    direction: Direction,
    body: Bytes,
    again: fn(&[u8]) -> Option<Bytes>,
) -> Sample {
    let frame = Frame {
        id: 7,
        kind: M::KIND,
        protocol: match M::KIND {
            Hello::KIND => NOT_AGREED,
            _ => Versions::default().protocols.1,
        },
        direction,
        part: Part::Whole,
        body,
    };
    Sample { name, frame, again }
}

fn request<M: PeerRequest>(what: &str, message: M) -> Sample {
    let name = format!("{} request {what}", M::NAME);
    let body = postcard::to_vec(&message).unwrap().into();
    sample::<M>(name, Direction::Request, body, |body| {
        let message: M = postcard::from_bytes(body).ok()?;
        Some(postcard::to_vec(&message).ok()?.into())
    })
}

fn reply<M: PeerRequest>(what: &str, answer: Answer<M>) -> Sample {
    let name = format!("{} reply {what}", M::NAME);
    sample::<M>(name, Direction::Reply, encode(answer), |body| {
        Some(encode(decode::<M::Reply>(body)?))
    })
}

/// Samples of each message.
#[rustfmt::skip]
fn samples() -> Vec<Sample> {
    let id = "00112233445566778899aabbccddeeff";
    let (cluster, incarnation): (ClusterId, Incarnation) = (id.parse().unwrap(), id.parse().unwrap());
    let boot: Boot = serde_json::from_str(r#"{"number":3,"token":4}"#).unwrap();
    let addr = || "a:1".to_owned();
    let versions = || Versions { release: "0.1.0".into(), commit: None, protocols: (1, 1), features: 1 };
    let leader = LeaderIdOf::<TypeConfig>::new(5, 1);
    let vote = Vote::from_leader_id(leader, true);
    let at = |index| LogId::new(leader, index);
    let nodes = BTreeMap::from([(1_u64, MemberNode::new("a:1", incarnation))]);
    let membership = || Membership::new(vec![[1].into()], nodes.clone()).unwrap();
    let txn = Space::ALL.into_iter().fold(Txn::new(), |txn, space| {
        txn.guard(space, "g", Revision(1)).put(space, "p", "v").delete(space, "d")
    });
    let txn = Arc::new(txn);
    let payloads = [Payload::Blank, Payload::Normal(Command(txn.clone())), Payload::Membership(membership())];
    let entries = (2..).zip(payloads).map(|(index, payload)| Entry { log_id: at(index), payload });
    let mut state = State::default();
    let record = Record { value: "v".into(), created: Revision(1), modified: Revision(2) };
    state.set(Space::User, "k".into(), Some(record));
    state.applied = Some(at(2));
    let image = Image(Arc::new(state));
    let meta = image.meta();
    let chunk = || Chunker::new(image.clone()).next().unwrap();

    let mut samples = vec![
        request("", Hello {
            from: Some(PeerIdentity { id: 1, addr: addr() }), cluster: Some(cluster),
            to: Some(2), incarnation: Some(incarnation), versions: versions(),
        }),
        reply::<Hello>("", Ok(HelloReply {
            id: 2, cluster: Some(cluster), incarnation, protocol: 1, versions: versions(),
        })),
        request("", AppendEntriesRequest::<TypeConfig> {
            vote, prev_log_id: Some(at(1)), entries: entries.collect(), leader_commit: Some(at(1)),
        }),
        request("", RequestVote::from(VoteRequest::new(vote, Some(at(1))))),
        reply::<RequestVote>("", Ok(VoteResponse::new(vote, Some(at(1)), true))),
        request("", PreVote(VoteRequest::new(vote, None).into())),
        reply::<PreVote>("", Ok(VoteResponse::new(vote, None, false))),
        request("", TransferLeaderRequest::<TypeConfig>::new(vote, 2, Some(at(1)))),
        reply::<TransferLeaderRequest<TypeConfig>>("", Ok(Ok(()))),
        request("", SnapshotChunk { transfer: 1, chunk: chunk() }),
        reply::<SnapshotChunk>("", Ok(())),
        request("", InstallSnapshot { transfer: 1, vote, meta: meta.clone() }),
        reply::<InstallSnapshot>("", Ok(SnapshotResponse::new(vote))),
        request("", PullSnapshot { restart: true }),
        reply::<PullSnapshot>("", Ok(PulledChunk { meta, chunk: Some(chunk()) })),
        request("", Join { id: Some(2), addr: addr(), incarnation }),
        reply::<Join>("", Ok(JoinReply { id: 2, cluster, key: vec![1, 2] })),
        request("", Welcome { cluster, key: vec![1, 2] }),
        reply::<Welcome>("", Ok(())),
        request("", RpcRequest { topic: "run".into(), body: vec![1, 2] }),
        reply::<RpcRequest>("", Ok(vec![1, 2])),
    ];
    samples.extend([
        ("success", AppendReply::Success),
        ("part", AppendReply::PartialSuccess(Some(at(1)))),
        ("conflict", AppendReply::Conflict),
        ("higher vote", AppendReply::HigherVote(vote)),
    ].map(|(what, it)| reply::<AppendEntriesRequest<TypeConfig>>(what, Ok(it))));
    let by = Some(Process { incarnation, boot });
    samples.extend([
        ("write", Forward::Write(txn)),
        ("read index", Forward::ReadIndex),
        ("add learner", Forward::AddLearner { id: 2, addr: addr() }),
        ("add voter", Forward::AddVoter { id: 2, addr: addr() }),
        ("change membership", Forward::ChangeMembership([1, 2].into())),
        ("remove", Forward::RemoveMember(2)),
        ("promote", Forward::Promote(2)),
        ("demote", Forward::Demote(2)),
        ("address", Forward::SetAddress { id: 2, addr: addr(), by }),
        ("hand over", Forward::HandOver(Some(2))),
    ].map(|(what, it)| request(what, it)));
    samples.extend([
        ("written", Ok(ForwardReply::Written(Revision(2)))),
        ("read index", Ok(ForwardReply::ReadIndex(2))),
        ("membership", Ok(ForwardReply::Membership(MembershipChange::new(at(2), membership())))),
        ("handed over", Ok(ForwardReply::HandedOver(2))),
        // An error is encoded by its variant's position in the enum. Inserting or removing a variant shifts all later
        // ones. So a sample of a late variant detects such a change too.
        ("not initialised", Err(Error::NotInitialised { id: 2, addr: addr() })),
        ("not the leader", Err(Error::NotLeader { id: 2, leader: Some(1) })),
        ("removed", Err(Error::Removed { id: 2, members: vec![addr()] })),
        ("shutting down", Err(Error::ShuttingDown)),
        ("newer", Err(Error::Newer { sentence: "new".into() })),
    ].map(|(what, it)| reply::<Forward>(what, it)));
    samples
}

#[tokio::test]
async fn the_frames_of_every_release_mean_what_they_meant() {
    let samples = samples();
    for name in NAMES {
        for direction in ["request", "reply"] {
            let is_it = |it: &Sample| it.name.starts_with(&format!("{name} {direction} "));
            assert!(samples.iter().any(is_it), "no sample of a {name} {direction}");
        }
    }
    for release in fs::read_dir(FIXTURES).into_iter().flatten() {
        let file = release.unwrap().path().join("frames.txt");
        for line in fs::read_to_string(&file).unwrap_or_default().lines() {
            let (name, frame) = line.split_once('=').unwrap();
            let frame = hex::decode(frame).unwrap();
            let frame = Frame::read(&mut frame.as_slice()).await.unwrap().unwrap();
            if frame.protocol != NOT_AGREED && !Versions::default().speaks(frame.protocol) {
                continue;
            }
            let at = format!("{name:?} in {}", file.display());
            let sample = samples.iter().find(|it| it.name == name);
            let sample = sample.unwrap_or_else(|| panic!("{at} has no sample any more"));
            let (kind, direction) = (sample.frame.kind, sample.frame.direction);
            assert_eq!((frame.kind, frame.direction), (kind, direction), "{at}");
            let read = (sample.again)(&frame.body);
            assert_eq!(read.as_ref(), Some(&sample.frame.body), "{at}");
        }
    }
}

#[test]
fn this_release_has_fixtures_of_its_frames() {
    let release = env!("CARGO_PKG_VERSION");
    let file = Path::new(FIXTURES).join(release).join("frames.txt");
    let is_there = file.exists();
    if env::var_os("PORTOLAN_FIXTURES").is_none() {
        assert!(
            is_there || release.ends_with("-dev"),
            "{} is missing: run `make fixtures`",
            file.display()
        );
        return;
    }
    assert!(
        !is_there && !release.ends_with("-dev"),
        "{} is not written: a new release needs a new version, without -dev",
        file.display()
    );
    let lines = samples()
        .into_iter()
        .map(|Sample { name, frame, .. }| format!("{name}={}\n", hex::encode(frame.encode())));
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(file, lines.collect::<String>()).unwrap();
}
