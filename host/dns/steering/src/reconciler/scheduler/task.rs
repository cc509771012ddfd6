//! The scheduler's state for one zone copy: which work is waiting, and how urgent it is.

use std::collections::BTreeSet;
use std::mem::{replace, take};
use std::sync::Arc;
use std::time::Duration;

use portolan_dns::{DomainName, ZoneName};
use portolan_quota::Priority;
use portolan_steering_store::Scope;
use portolan_trace::Cause;
use tokio::time::Instant;

use crate::connections::Ticket;
use crate::reconciler::round::NextRound;
use crate::reconciler::zone_memory::ZoneMemory;

/// How many times a failover is retried with failover priority. After that it is a routine change, so that a failover
/// which the provider keeps rejecting does not use up the vendor quota that is reserved for failovers.
const FAILOVER_RETRIES: u32 = 3;

pub(super) struct ZoneTask {
    pub(super) due: Instant,
    /// The tracing context of the store write that caused the zone to be scheduled for reconciliation.
    pub(super) cause: Option<Cause>,
    /// The part of the zone that has changed and is not reconciled yet, apart from failovers.
    changed: Option<Scope>,
    /// The priority of the next reconcile round that is not a failover.
    priority: Priority,
    /// The domain names that must fail over. They get their own reconcile round before any other work.
    failover: BTreeSet<DomainName>,
    failover_retries: u32,
    /// The state that is kept between reconciliations of the zone. `None` while a running reconciliation has taken it.
    memory: Option<Box<ZoneMemory>>,
    running: Option<RunningRound>,
}

struct RunningRound {
    ticket: Arc<Ticket>,
    scope: Scope,
    /// Whether the zone's desired state has changed since this round started.
    is_outdated: bool,
}

impl ZoneTask {
    pub(super) fn new(zone: &ZoneName) -> Self {
        Self {
            due: Instant::now(),
            cause: None,
            changed: Some(Scope::Zone),
            priority: Priority::Regular,
            failover: BTreeSet::new(),
            failover_retries: 0,
            memory: Some(Box::new(ZoneMemory::new(zone.clone()))),
            running: None,
        }
    }

    pub(super) fn is_running(&self) -> bool {
        self.running.is_some()
    }

    /// Forgets earlier attempts in the zone, so that no change waits for a retry delay.
    pub(super) fn forget(&mut self, zone: &ZoneName) {
        if let Some(memory) = &mut self.memory {
            **memory = ZoneMemory::new(zone.clone());
        }
    }

    /// Marks the whole zone as changed.
    pub(super) fn zone_changed(&mut self, priority: Priority) {
        self.add(Scope::Zone, priority);
        self.notify_round(priority);
    }

    /// Marks the desired record sets at a name as changed.
    pub(super) fn name_changed(&mut self, name: DomainName, priority: Priority) {
        if priority == Priority::Failover {
            self.failover.insert(name);
            self.failover_retries = 0;
        } else {
            self.add(Scope::Names([name].into()), priority);
        }
        self.notify_round(priority);
    }

    fn add(&mut self, scope: Scope, priority: Priority) {
        self.priority = self.priority.max(priority);
        match (&mut self.changed, scope) {
            (Some(Scope::Zone), _) => {}
            (Some(Scope::Names(names)), Scope::Names(more)) => names.extend(more),
            (changed, scope) => *changed = Some(scope),
        }
    }

    fn notify_round(&mut self, priority: Priority) {
        if let Some(running) = &mut self.running {
            running.is_outdated = true;
            running.ticket.compete(priority);
        }
    }

    /// Starts a reconciliation of the zone, and returns its inputs: the state kept from earlier ones, the names to
    /// cover, and the priority. `None` if one is already running.
    pub(super) fn start(
        &mut self,
        interval: Duration,
    ) -> Option<(Box<ZoneMemory>, Scope, Arc<Ticket>)> {
        let memory = self.memory.take()?;
        let names = take(&mut self.failover);
        let (scope, priority) = if names.is_empty() {
            let scope = match self.changed.take() {
                Some(Scope::Names(names)) => memory.next(names, interval),
                Some(Scope::Zone) | None => Scope::Zone,
            };
            (scope, replace(&mut self.priority, Priority::Regular))
        } else {
            (memory.for_failover(names.clone()), Priority::Failover)
        };
        let ticket = Ticket::new(priority, names);
        self.running = Some(RunningRound {
            ticket: Arc::clone(&ticket),
            scope: scope.clone(),
            is_outdated: false,
        });
        Some((memory, scope, ticket))
    }

    /// Records the end of a reconcile round, and sets the time of the next one.
    pub(super) fn finish(&mut self, memory: Box<ZoneMemory>, next: &NextRound) {
        self.memory = Some(memory);
        let Some(RunningRound { ticket, scope, is_outdated }) = self.running.take() else {
            return;
        };
        let is_due = is_outdated || (self.changed.is_some() && !next.is_unfinished);
        self.due = Instant::now() + if is_due { Duration::ZERO } else { next.after };
        self.priority = self.priority.max(next.priority);
        if !next.is_unfinished {
            return;
        }
        match ticket.priority {
            Priority::Failover if self.failover_retries < FAILOVER_RETRIES => {
                self.failover_retries += 1;
                self.failover.extend(ticket.names.iter().cloned());
            }
            Priority::Failover | Priority::Change => self.add(scope, Priority::Change),
            // Nothing needs to be requeued: the next regular read does the unfinished work.
            Priority::Regular | Priority::Plan => {}
        }
    }
}
