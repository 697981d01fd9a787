//! The last writer of each variable and field of one instance. Native code writes to tables unseen, and the collector reuses
//! addresses, so a field's writer counts only while the field still has the value that it wrote.

use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::LazyLock;

use rustc_hash::FxHashMap;
use splay_drivers::driver::Cause;
use splay_scheduler::threads::ThreadId;

use super::source::{SourceLine, line_number};
use super::texts::{contents_of, field_name, text, value_of};
use super::variables::{Variable, Variables};
use super::{Call, DataFlow, FailedCall, Point, Read, ReadKind, ResultRead, Trigger, Write};
use crate::vm::instance::open_heap;
use crate::vm::loading::libraries::is_library;
use crate::vm::raw::layout::{Access, Frame, Function, Slot, Table, Upvalue};
use crate::vm::raw::stack::{Stack, State};

/// Reads of results that are kept.
const RESULT_READS: usize = 6;

/// A condition returns as soon as it sees something wrong, and rarely compares more than two nodes at a time.
const NODE_READS: usize = 3;

/// A read of a whole table depends on its latest writes, up to this number. Earlier ones mostly lie behind these.
const WRITES_OF_TABLE: usize = 4;

/// The host reads the table that a program exposes to this depth, and with more writes, because one instant can change much.
const EXPOSED_DEPTH: u32 = 4;
const WRITES_OF_EXPOSED_TABLE: usize = 32;

/// LuaJIT's number of `table.insert`, the one native function with which programs often write.
static INSERT: LazyLock<Option<u8>> = LazyLock::new(|| {
    let heap = open_heap(false, None).ok()?;
    // SAFETY: the state lives until the end of this function, and has the library.
    unsafe {
        let stack = Stack::from_raw(heap.state());
        stack.global(c"table");
        stack.field(-1, c"insert");
        (*stack.slot(-1)?.function()?).native_number()
    }
});

/// The origin of a function.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Code {
    Program,
    /// `splay.check`, which calls one condition after the other.
    Checks,
    /// `splay.parallel`, which collects results for the program.
    Parallel,
    Library,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Writer {
    pub point: Point,
    line: Option<SourceLine>,
    /// The [identity](Slot::identity) of the value. Local variables need none, because all their writes are seen.
    value: u64,
    /// Its index in [`DataFlow::writes`], after the first read by another activation.
    write: Option<u32>,
}

/// A table that the program has made or written. Tables that only libraries use have no record.
#[derive(Default)]
struct TableRecord {
    /// A variable or field that has it; empty for the globals.
    name: Option<Rc<str>>,
    /// See [`Write::is_state`].
    has_lasting_name: bool,
    /// Its fields are results of `splay.parallel`.
    has_results: bool,
    /// It is a part of a result: the point at which that was complete, and its path there.
    result_of: Option<(Point, Rc<str>)>,
    /// By the identity of the key.
    fields: FxHashMap<u64, Writer>,
}

#[derive(Default)]
pub(super) struct Memory {
    /// Activations by their causes; 0 is the start.
    pub steps: FxHashMap<Cause, u32>,
    /// The activation of the function that runs outside any thread.
    pub check: Option<u32>,
    /// The last instruction of the program's code.
    pub last: Option<Point>,
    /// The last remote call of each thread.
    pub calls: FxHashMap<ThreadId, Call>,
    /// The next instruction begins an activation for it.
    pub failed_call: Option<FailedCall>,
    /// The first start of an instance explains nothing: it sets constants and initial values.
    ignored: Option<u32>,
    last_instruction: usize,
    /// The last line of the program's code. A library writes on behalf of it.
    line: Option<SourceLine>,
    /// By the address of a chunk's name: its index in [`DataFlow::files`].
    files: FxHashMap<usize, u32>,
    codes: FxHashMap<usize, Code>,
    variables: Variables,
    /// Each with the activation of its reader.
    result_reads: VecDeque<(u32, ResultRead)>,
    /// The positions of the nodes that global conditions have read last, each after the activation of its reader.
    node_reads: VecDeque<(u32, u32)>,
    tables: FxHashMap<usize, TableRecord>,
}

/// An activation before one instruction.
struct Reader<'a> {
    flow: &'a mut DataFlow,
    point: Point,
    line: Option<SourceLine>,
    ignored: Option<u32>,
    /// The writes of tables that this instruction has added to the flow.
    new_tables: Vec<(u32, Slot)>,
}

impl Reader<'_> {
    fn writer(&self, value: Slot) -> Writer {
        Writer { point: self.point, line: self.line, value: value.identity(), write: None }
    }

    fn is_check(&self) -> bool {
        self.flow.activations[self.point.activation as usize].trigger == Trigger::Check
    }

    /// Whether the value is data that another activation has written since the first start.
    fn depends_on(&self, writer: &Writer, value: Slot) -> bool {
        let activation = writer.point.activation;
        activation != self.point.activation && Some(activation) != self.ignored && value.function().is_none()
    }

    fn read(
        &mut self,
        writer: &mut Writer,
        kind: ReadKind,
        value: Slot,
        is_state: bool,
        name: impl FnOnce() -> Option<String>,
    ) {
        if !self.depends_on(writer, value) {
            return;
        }
        let write = writer.write.unwrap_or_else(|| self.add_write(writer, value, is_state, name()));
        let read = Read { write, instruction: self.point.instruction, line: self.line, kind };
        self.flow.add_read(self.point.activation, read);
    }

    fn add_write(
        &mut self,
        writer: &mut Writer,
        value: Slot,
        is_state: bool,
        variable: Option<String>,
    ) -> u32 {
        let (Writer { point, line, .. }, index) = (*writer, self.flow.writes.len() as u32);
        self.flow.writes.push(Write {
            point,
            line,
            variable,
            value: value_of(value),
            contents: None,
            is_state,
        });
        self.new_tables.extend(value.table().map(|_| (index, value)));
        *writer.write.insert(index)
    }

    fn read_variable(&mut self, variable: &Variable, value: Slot, name: impl FnOnce() -> Option<String>) {
        if let Some(mut writer) = variable.writer.get() {
            self.read(&mut writer, ReadKind::Variable, value, variable.is_state.get(), name);
            variable.writer.set(Some(writer));
        }
    }
}

impl Memory {
    pub fn new(start: u32, has_run: bool) -> Memory {
        let steps = FxHashMap::from_iter([(0, start)]);
        Memory { steps, ignored: (!has_run).then_some(start), ..Memory::default() }
    }

    pub fn code_of(&mut self, function: &Function) -> Code {
        let chunk = function.chunk_name();
        *self.codes.entry(chunk.as_ptr().addr()).or_insert_with(|| {
            let Some(file) = chunk.strip_prefix(b"@") else { return Code::Library };
            let module =
                String::from_utf8_lossy(file.strip_suffix(b".lua").unwrap_or(file)).replace('/', ".");
            match &module[..] {
                "splay.check" | "splay.check.global" => Code::Checks,
                "splay.parallel" => Code::Parallel,
                _ if module.starts_with("splay.") || is_library(module.as_bytes()) => Code::Library,
                _ => Code::Program,
            }
        })
    }

    /// See [`super::Violation::results`].
    pub fn results_read_by(&self, activation: u32) -> Vec<ResultRead> {
        let own = self.result_reads.iter().filter(|(reader, _)| *reader == activation);
        own.map(|(_, read)| read.clone()).collect()
    }

    /// See [`super::Violation::nodes`].
    pub fn nodes_read_by(&self, activation: u32) -> Vec<u32> {
        self.node_reads.iter().filter(|(reader, _)| *reader == activation).map(|(_, node)| *node).collect()
    }

    /// Notes a condition's read of a field, if the table is one of the nodes that conditions get.
    fn read_node(&mut self, point: Point, table: Slot, key: Slot) {
        // SAFETY: both are operands.
        let position = unsafe {
            let table = table.table().filter(|_| matches!(key.bytes(), Some(b"state" | b"position")));
            table.filter(|&table| !(*table).field(b"exposes").is_nil()).map(|node| (*node).field(b"position"))
        };
        let Some(position) = position.and_then(Slot::number) else { return };
        self.node_reads.retain(|(_, node)| *node != position as u32);
        if self.node_reads.len() == NODE_READS {
            self.node_reads.pop_front();
        }
        self.node_reads.push_back((point.activation, position as u32));
    }

    /// Follows one instruction. Of a library, only its uses of the program's tables count.
    pub fn follow(&mut self, flow: &mut DataFlow, point: Point, at: (State, Frame<'_>), code: Code) {
        let ((state, frame), is_program) = (at, code == Code::Program);
        if is_program {
            self.line = self.line_of(flow, frame);
            flow.activations[point.activation as usize].last_line = self.line;
        }
        let reader =
            &mut Reader { flow, point, line: self.line, ignored: self.ignored, new_tables: Vec::new() };
        let follows_last = std::mem::replace(&mut self.last_instruction, frame.address()) + size_of::<u32>();
        if is_program {
            self.variables.catch_up(state, frame, reader.writer(Slot::NIL));
        }
        if let Some(made) = frame.made().filter(|_| follows_last == frame.address()) {
            self.add_object(at, point, made, is_program);
        }
        if is_program {
            self.last = Some(point);
            self.follow_registers(reader, state, frame);
        }
        match frame.access() {
            Some(Access::ReadUpvalue(index, upvalue)) if is_program => {
                self.read_upvalue(reader, upvalue, frame.function().upvalue_name(index));
            }
            Some(Access::WriteUpvalue(upvalue, value)) if is_program => {
                self.write_upvalue(reader, upvalue, value)
            }
            Some(Access::ReadField(table, key)) => {
                self.read_field(reader, frame, table, key);
                if is_program {
                    self.read_result(point, frame, table, key);
                    if reader.is_check() {
                        self.read_node(point, table, key);
                    }
                }
            }
            Some(Access::WriteField(table, key, value)) if code == Code::Parallel => {
                self.write_field(reader, frame, [table, key, value], true);
                self.record_of(table).into_iter().for_each(|results| results.has_results = true);
                self.mark_result(value, point, "");
            }
            Some(Access::WriteField(table, key, value)) => {
                self.write_field(reader, frame, [table, key, value], is_program);
            }
            Some(Access::Length(table)) => {
                if let Some(length) = self.recorded(table).map(Table::length) {
                    self.read_field(reader, frame, table, Slot::of_index(length));
                }
            }
            Some(Access::Return(value)) if reader.is_check() => {
                self.read_exposed(reader, value, EXPOSED_DEPTH)
            }
            Some(Access::Call(function, arguments)) => {
                self.follow_call(reader, frame, (function, arguments), is_program);
            }
            _ => {}
        }
        for &(write, table) in &reader.new_tables {
            let write = &mut reader.flow.writes[write as usize];
            write.contents = contents_of(table, &|table| !self.has_changed_since(table, write.point));
        }
    }

    /// Whether another activation has written to a table after this point.
    fn has_changed_since(&self, table: Slot, since: Point) -> bool {
        let is_later = |Writer { point, .. }: &Writer| {
            point.instruction > since.instruction && point.activation != since.activation
        };
        self.tables.get(&table.address()).is_some_and(|record| record.fields.values().any(is_later))
    }

    fn line_of(&mut self, flow: &mut DataFlow, frame: Frame<'_>) -> Option<SourceLine> {
        let chunk = frame.function().chunk_name();
        let file = *self.files.entry(chunk.as_ptr().addr()).or_insert_with(|| {
            flow.files.push(String::from_utf8_lossy(chunk.strip_prefix(b"@").unwrap_or(chunk)).into_owned());
            flow.files.len() as u32 - 1
        });
        Some(SourceLine { file, number: line_number(frame)? })
    }

    /// A new table has no writers, and a new function shares the variables that it captures.
    fn add_object(&mut self, (state, frame): (State, Frame<'_>), point: Point, made: Slot, is_program: bool) {
        match made.function() {
            None if is_program => _ = self.tables.insert(made.address(), TableRecord::default()),
            None => _ = self.tables.remove(&made.address()),
            Some(function) if is_program => {
                // SAFETY: a register has the function.
                for &upvalue in unsafe { (*function).upvalues() }.unwrap_or_default() {
                    let variable = self.variables.capture(state, frame, upvalue);
                    if self.steps.get(&0) == Some(&point.activation) {
                        variable.is_state.set(true);
                    }
                }
            }
            Some(_) => {}
        }
    }

    fn follow_registers(&mut self, reader: &mut Reader<'_>, state: State, frame: Frame<'_>) {
        let registers = self.variables.registers(state, frame);
        for register in frame.reads().into_iter().flatten() {
            let value = frame.register(register);
            reader.read_variable(&registers[register], value, || frame.name_of(register).map(text));
            if let Some(record) = value.table().and_then(|table| self.tables.get_mut(&table.addr()))
                && record.name.is_none()
            {
                record.name = frame.name_of(register).map(|name| text(name).into());
            }
        }
        self.variables.assign(state, frame, reader.writer(Slot::NIL));
    }

    fn read_upvalue(&mut self, reader: &mut Reader<'_>, upvalue: &Upvalue, name: &[u8]) {
        // SAFETY: the running function has the upvalue.
        let (value, variable) = (unsafe { upvalue.value() }, self.variables.upvalue(upvalue));
        reader.read_variable(variable, value, || Some(text(name)));
        let is_state = variable.is_state.get();
        if let Some(record) = self.record_of(value).filter(|record| !record.has_lasting_name) {
            (record.name, record.has_lasting_name) = (Some(text(name).into()), is_state);
        }
    }

    fn write_upvalue(&mut self, reader: &Reader<'_>, upvalue: &Upvalue, value: Slot) {
        // SAFETY: the running function has the upvalue.
        if unsafe { upvalue.value() }.identity() != value.identity() {
            self.variables.upvalue(upvalue).writer.set(Some(reader.writer(value)));
        }
    }

    fn record_of(&mut self, value: Slot) -> Option<&mut TableRecord> {
        self.tables.get_mut(&value.table()?.addr())
    }

    /// The table that an operand of the instruction is, if it has a record.
    fn recorded<'a>(&self, operand: Slot) -> Option<&'a Table> {
        // SAFETY: the frame keeps its operands alive.
        operand
            .table()
            .filter(|table| self.tables.contains_key(&table.addr()))
            .map(|table| unsafe { &*table })
    }

    fn read_field(&mut self, reader: &mut Reader<'_>, frame: Frame<'_>, table: Slot, key: Slot) {
        let Some(contents) = self.recorded(table) else { return };
        // SAFETY: both are operands.
        let value = unsafe { frame.field(contents, key) };
        let is_global = table == frame.function().globals_table();
        self.name_inner(table, key, value);
        let Some(TableRecord { name, fields, has_lasting_name, .. }) = self.record_of(table) else { return };
        if let Some(writer) =
            fields.get_mut(&key.identity()).filter(|writer| writer.value == value.identity())
        {
            let kind = if is_global { ReadKind::Variable } else { ReadKind::Field };
            reader.read(writer, kind, value, *has_lasting_name, || field_name(name.as_deref(), key));
        }
    }

    fn mark_result(&mut self, value: Slot, origin: Point, path: &str) {
        if value.table().is_some() {
            self.tables.entry(value.address()).or_default().result_of = Some((origin, path.into()));
        }
    }

    /// Native code decodes answers, so their fields have no writers. Each inner table is marked when the program gets it.
    fn read_result(&mut self, point: Point, frame: Frame<'_>, table: Slot, key: Slot) {
        let Some(contents) = self.recorded(table) else { return };
        // SAFETY: both are operands.
        let (value, record) = (unsafe { frame.field(contents, key) }, &self.tables[&table.address()]);
        let writer = record.fields.get(&key.identity()).filter(|writer| writer.value == value.identity());
        let (origin, variable) = match (writer, record.result_of.clone()) {
            (Some(writer), _) if record.has_results => {
                (writer.point, field_name(record.name.as_deref(), key))
            }
            (None, Some((origin, path))) => {
                let variable = field_name(Some(&path), key);
                self.mark_result(value, origin, variable.as_deref().unwrap_or_default());
                (origin, variable)
            }
            _ => return,
        };
        if self.result_reads.len() == RESULT_READS {
            self.result_reads.pop_front();
        }
        self.result_reads
            .push_back((point.activation, ResultRead { origin, variable, value: value_of(value) }));
    }

    fn write_field(
        &mut self,
        reader: &mut Reader<'_>,
        frame: Frame<'_>,
        operands: [Slot; 3],
        is_program: bool,
    ) {
        let [table, key, value] = operands;
        let Some(contents) = table.table().filter(|_| is_program || self.recorded(table).is_some()) else {
            return;
        };
        // SAFETY: both are operands.
        let old = unsafe { frame.field(contents, key) };
        if old.identity() == value.identity() {
            return;
        }
        let record = self.tables.entry(table.address()).or_default();
        if table == frame.function().globals_table() {
            (record.name, record.has_lasting_name) = (Some("".into()), true);
        }
        let mut writer = reader.writer(value);
        // A reader of the whole table never sees the key of a removed entry, so it can only be named now.
        if value.is_nil() && record.has_lasting_name {
            let name = field_name(record.name.as_deref(), key);
            // The removed value matters even if nothing has had the time to read it.
            if let Some(earlier) = record.fields.get_mut(&key.identity())
                && earlier.write.is_none()
                && earlier.value == old.identity()
                && reader.depends_on(earlier, old)
            {
                reader.add_write(earlier, old, true, name.clone());
            }
            reader.add_write(&mut writer, value, true, name);
        }
        record.fields.insert(key.identity(), writer);
        self.name_inner(table, key, value);
    }

    /// Names a table after the field that has it, unless it has a name as good.
    fn name_inner(&mut self, outer: Slot, key: Slot, inner: Slot) {
        let Some(outer) = inner.table().and_then(|_| self.record_of(outer)) else { return };
        let (name, is_lasting) = (outer.name.clone(), outer.has_lasting_name);
        if let Some(inner) = self.record_of(inner)
            && (inner.name.is_none() || is_lasting && !inner.has_lasting_name)
        {
            (inner.name, inner.has_lasting_name) =
                (field_name(name.as_deref(), key).map(Rc::from), is_lasting);
        }
    }

    /// A native function reads the tables that it gets.
    fn follow_call(
        &mut self,
        reader: &mut Reader<'_>,
        frame: Frame<'_>,
        call: (Slot, &[Slot]),
        is_program: bool,
    ) {
        let (function, arguments) = call;
        // SAFETY: a register has the function.
        let Some(native) = function.function().and_then(|function| unsafe { (*function).native_number() })
        else {
            return;
        };
        // The last argument of a call with an open number of them may be stale.
        let certain = &arguments[..arguments.len() - usize::from(frame.has_open_arguments())];
        match (Some(native) == *INSERT, certain.first().and_then(|table| table.table()), arguments) {
            (true, Some(_), &[table, key, value]) => {
                self.write_field(reader, frame, [table, key, value], is_program);
            }
            (true, Some(contents), &[table, value]) => {
                // SAFETY: a register has the table.
                let length = unsafe { (*contents).length() };
                self.read_field(reader, frame, table, Slot::of_index(length));
                self.write_field(reader, frame, [table, Slot::of_index(length + 1), value], is_program);
            }
            _ => certain.iter().for_each(|&argument| self.read_table(reader, argument, WRITES_OF_TABLE)),
        }
    }

    fn read_exposed(&mut self, reader: &mut Reader<'_>, table: Slot, depth: u32) {
        let Some(contents) = self.recorded(table).filter(|_| depth > 0) else { return };
        self.read_table(reader, table, WRITES_OF_EXPOSED_TABLE);
        contents.entries().for_each(|(_, value)| self.read_exposed(reader, value, depth - 1));
    }

    fn read_table(&mut self, reader: &mut Reader<'_>, table: Slot, most: usize) {
        let Some(contents) = self.recorded(table) else { return };
        let Some(TableRecord { name, fields, has_lasting_name, .. }) = self.record_of(table) else { return };
        let written = |(key, value): (Slot, Slot)| {
            let writer = fields.get(&key.identity()).filter(|writer| writer.value == value.identity())?;
            (writer.point.activation != reader.point.activation).then_some((
                writer.point.instruction,
                key,
                value,
            ))
        };
        let mut latest: Vec<_> = contents.entries().filter_map(written).collect();
        latest.sort_by_key(|(instruction, ..)| *instruction);
        for &(_, key, value) in &latest[latest.len().saturating_sub(most)..] {
            let writer = fields.get_mut(&key.identity()).expect("it was just found");
            reader
                .read(writer, ReadKind::Table, value, *has_lasting_name, || field_name(name.as_deref(), key));
        }
    }
}
