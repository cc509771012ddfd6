//! The leaves (blocks of rows) of an in-memory table, kept in key order in a two-level tree. Clones of the tree share
//! their unchanged parts.

use std::cmp::Ordering;
use std::sync::Arc;

use smol_str::SmolStr;

use crate::leaf::Leaf;
use crate::order::{head, shared};

/// A branch with more leaves is split. The root has no limit: ten million rows give it about a thousand branches.
const MAX_LEAVES: usize = if cfg!(test) { 3 } else { 256 };

/// The ordered leaves of a table. Every key belongs to one leaf, so there is always at least one.
#[derive(Clone)]
pub(crate) struct Leaves(Arc<Branch<Branch<Leaf>>>);

/// The position of a leaf in the tree. It is valid until a leaf is added or removed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Place {
    branch: usize,
    leaf: usize,
}

impl Leaves {
    pub(crate) fn new(only: Leaf) -> Self {
        let branch = Branch::new(vec![Arc::new(only)], vec![]);
        Self(Arc::new(Branch::new(vec![Arc::new(branch)], vec![])))
    }

    /// Finds the position in the tree of the leaf that holds this key, or would hold it.
    pub(crate) fn place(&self, key: &str) -> Place {
        let branch = self.0.child_for(key);
        Place { branch, leaf: self.0.children[branch].child_for(key) }
    }

    pub(crate) fn after(&self, Place { branch, leaf }: Place) -> Option<Place> {
        if leaf + 1 < self.0.children[branch].children.len() {
            return Some(Place { branch, leaf: leaf + 1 });
        }
        (branch + 1 < self.0.children.len()).then_some(Place { branch: branch + 1, leaf: 0 })
    }

    pub(crate) fn get(&self, place: Place) -> &Leaf {
        &self.0.children[place.branch].children[place.leaf]
    }

    pub(crate) fn get_mut(&mut self, place: Place) -> &mut Leaf {
        let branch = Arc::make_mut(&mut Arc::make_mut(&mut self.0).children[place.branch]);
        Arc::make_mut(&mut branch.children[place.leaf])
    }

    /// Inserts a leaf (a block of rows) after the leaf at `place`. Keys from `least` on then belong to the new leaf
    /// instead of the old one.
    pub(crate) fn insert_after(&mut self, place: Place, least: &str, leaf: Leaf) {
        let root = Arc::make_mut(&mut self.0);
        let branch = Arc::make_mut(&mut root.children[place.branch]);
        branch.insert_after(place.leaf, least.into(), leaf);
        if branch.children.len() > MAX_LEAVES {
            let (least, second) = branch.split();
            root.insert_after(place.branch, least, second);
        }
    }

    /// Removes a leaf, unless it is the only one. A neighbour takes over its key range.
    pub(crate) fn remove(&mut self, place: Place) -> Option<Arc<Leaf>> {
        let root = Arc::make_mut(&mut self.0);
        let removed = Arc::make_mut(&mut root.children[place.branch]).remove(place.leaf);
        removed.or_else(|| root.remove(place.branch)?.children.first().cloned())
    }

    #[cfg(test)]
    pub(crate) fn heap_bytes(&self) -> usize {
        let of_branch = |branch: &Arc<Branch<Leaf>>| {
            let bounds = branch.bounds.iter().map(|it| it.len());
            bounds.chain(branch.children.iter().map(|it| it.heap_bytes())).sum::<usize>()
        };
        self.0.children.iter().map(of_branch).sum()
    }
}

#[derive(Clone)]
struct Branch<T> {
    children: Vec<Arc<T>>,
    /// The separator keys of this tree node: the least key that each child but the first may have.
    bounds: Vec<SmolStr>,
    /// The length of the prefix that all separator keys in `bounds` share.
    shared: usize,
    /// For each separator key in `bounds`, the eight bytes after the common prefix, as a number. Searching these
    /// touches few cache lines, and calls no comparison function.
    heads: Vec<u64>,
}

impl<T> Branch<T> {
    fn new(children: Vec<Arc<T>>, bounds: Vec<SmolStr>) -> Self {
        let mut branch = Self { children, bounds, shared: 0, heads: vec![] };
        branch.take_heads();
        branch
    }

    fn child_for(&self, key: &str) -> usize {
        let Some(first) = self.bounds.first() else {
            return 0;
        };
        let (beginning, rest) = key.as_bytes().split_at(self.shared.min(key.len()));
        match beginning.cmp(&first.as_bytes()[..self.shared]) {
            Ordering::Less => 0,
            Ordering::Greater => self.bounds.len(),
            Ordering::Equal => {
                let own = head(rest);
                let less = self.heads.partition_point(|it| *it < own);
                let alike = self.heads[less..].partition_point(|it| *it == own);
                less + self.bounds[less..][..alike].partition_point(|it| it.as_str() <= key)
            }
        }
    }

    fn insert_after(&mut self, at: usize, least: SmolStr, child: T) {
        self.children.insert(at + 1, Arc::new(child));
        self.bounds.insert(at, least);
        match self.shared_by_bounds() == self.shared {
            true => self.heads.insert(at, head(&self.bounds[at].as_bytes()[self.shared..])),
            false => self.take_heads(),
        }
    }

    /// Removes a child. Returns `None`, and removes nothing, if it is the only child.
    fn remove(&mut self, at: usize) -> Option<Arc<T>> {
        if self.bounds.is_empty() {
            return None;
        }
        self.bounds.remove(at.saturating_sub(1));
        self.take_heads();
        Some(self.children.remove(at))
    }

    /// Splits the branch: keeps the first half of its children, and returns the second half with its least key.
    fn split(&mut self) -> (SmolStr, Self) {
        let half = self.children.len() / 2;
        let second = Self::new(self.children.split_off(half), self.bounds.split_off(half));
        let least = self.bounds.remove(half - 1);
        self.take_heads();
        (least, second)
    }

    fn shared_by_bounds(&self) -> usize {
        self.bounds.first().zip(self.bounds.last()).map_or(0, |(first, last)| shared(first, last))
    }

    fn take_heads(&mut self) {
        self.shared = self.shared_by_bounds();
        self.heads = self.bounds.iter().map(|it| head(&it.as_bytes()[self.shared..])).collect();
    }
}
