//! The order of a register's values, if each value that was read has one writer. An operation that read a value and
//! wrote another one makes the two neighbors. So the values form blocks, and no other value comes between those of a
//! block. A block whose first answer is before the last call of another one comes first. Two blocks that must both come
//! first contradict each other; otherwise some order explains all results (after Gibbons and Korach, 1997).

/// What an operation did to the register. Values are numbered; 0 is the one before all writes.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Access {
    /// Index of the operation that made the access.
    pub(crate) place: usize,
    pub(crate) called: u64,
    /// `u64::MAX`: never.
    pub(crate) answered: u64,
    pub(crate) read: Option<usize>,
    pub(crate) written: Option<usize>,
}

/// Accesses to values that follow each other without another one between.
#[derive(Debug)]
pub(crate) struct Block {
    /// For each value: its writer, if any, and those that only read it.
    pub(crate) values: Vec<(Option<Access>, Vec<Access>)>,
    /// The access with the first answer; 0 as its time: before all others.
    pub(crate) answered: Access,
    /// The access with the last call.
    pub(crate) called: Access,
}

impl Block {
    pub(crate) fn accesses(&self) -> impl Iterator<Item = &Access> {
        self.values.iter().flat_map(|(writer, readers)| writer.iter().chain(readers))
    }

    fn is_before(&self, other: &Block) -> bool {
        self.answered.answered < other.called.called
    }
}

/// Joins accesses to blocks. The error has accesses that replaced the same value, or each other's values in a cycle.
pub(crate) fn blocks(accesses: &[Access], values: usize) -> Result<Vec<Block>, Vec<Access>> {
    let mut writers: Vec<Option<Access>> = vec![None; values];
    for access in accesses {
        access.written.into_iter().for_each(|written| writers[written] = Some(*access));
    }
    let mut readers: Vec<Vec<Access>> = vec![Vec::new(); values];
    let mut next: Vec<Option<usize>> = vec![None; values];
    for access in accesses {
        match (access.read, access.written) {
            (Some(read), Some(written)) => {
                if let Some(other) = next[read].replace(written) {
                    let both = writers[other].into_iter().chain([*access]);
                    return Err(writers[read].into_iter().chain(both).collect());
                }
            }
            (Some(read), None) => readers[read].push(*access),
            (None, _) => {}
        }
    }
    let mut is_joined = vec![false; values];
    let mut blocks = Vec::new();
    let is_first = |value: &usize| match writers[*value] {
        Some(writer) => writer.read.is_none(),
        None => *value == 0,
    };
    for value in (0..values).filter(is_first) {
        let (mut joined, mut at) = (Vec::new(), Some(value));
        while let Some(value) = at {
            is_joined[value] = true;
            joined.push((writers[value], std::mem::take(&mut readers[value])));
            at = next[value];
        }
        let all = || joined.iter().flat_map(|(writer, readers)| writer.iter().chain(readers)).copied();
        let Some(called) = all().max_by_key(|access| access.called) else { continue };
        let mut answered = all().min_by_key(|access| access.answered).unwrap_or_default();
        if value == 0 {
            answered.answered = 0;
        }
        blocks.push(Block { answered, called, values: joined });
    }
    let left: Vec<Access> =
        (1..values).filter(|&value| !is_joined[value]).filter_map(|value| writers[value]).collect();
    if left.is_empty() { Ok(blocks) } else { Err(left) }
}

/// Finds accesses whose order in their block contradicts time.
pub(crate) fn disorder(block: &Block) -> Option<[Access; 2]> {
    let mut last = Access::default();
    for (writer, readers) in &block.values {
        for group in [writer.as_slice(), readers] {
            if let Some(early) = group.iter().find(|access| access.answered < last.called) {
                return Some([*early, last]);
            }
            last = group.iter().copied().chain([last]).max_by_key(|access| access.called).unwrap_or(last);
        }
    }
    None
}

/// Finds two blocks that must both come first.
pub(crate) fn overlap(blocks: &[Block]) -> Option<[&Block; 2]> {
    let mut by_answer: Vec<&Block> = blocks.iter().collect();
    by_answer.sort_unstable_by_key(|block| block.answered.answered);
    // By number of blocks with the first answers: the two of them with the last calls.
    let mut latest: Vec<[Option<&Block>; 2]> = vec![[None; 2]];
    let called = |block: Option<&Block>| block.map(|block| block.called.called);
    for block in &by_answer {
        let [first, second] = latest[latest.len() - 1];
        latest.push(match Some(block.called.called) {
            call if call > called(first) => [Some(block), first],
            call if call > called(second) => [first, Some(block)],
            _ => [first, second],
        });
    }
    blocks.iter().find_map(|block| {
        let before = by_answer.partition_point(|other| other.is_before(block));
        let rivals = latest[before].into_iter().flatten();
        let rival =
            rivals.into_iter().find(|other| !std::ptr::eq(*other, block) && block.is_before(other))?;
        Some([rival, block])
    })
}
