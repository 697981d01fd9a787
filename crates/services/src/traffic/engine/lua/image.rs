//! Lua values as plain data, copied from one state to another: functions as bytecode with their upvalues,
//! tables with all their values. Functions that shared an upvalue share it in the copy.

use std::collections::HashMap;
use std::ffi::{CString, c_int, c_void};

use splay_runtime::vm::{GLOBALS, LuaType, Stack};

/// Deeper nesting is refused; such tables refer to new ones without end.
const MAX_DEPTH: usize = 100;

/// A value that belongs to no state.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Portable {
    Nil,
    Boolean(bool),
    Number(f64),
    Text(Box<[u8]>),
    /// Index into [`Image::tables`].
    Table(usize),
    /// Index into [`Image::functions`].
    Function(usize),
    /// A value that every worker's state has, by name.
    Name(String),
    /// Index into [`Image::collected`]: a value that the script reads after the test.
    Collected(usize),
}

#[derive(Debug, Clone)]
struct Code {
    bytecode: Vec<u8>,
    /// Indices into [`Image::cells`].
    upvalues: Vec<usize>,
}

#[derive(Debug, Clone, Default)]
struct Contents {
    entries: Vec<(Portable, Portable)>,
    /// Name of the metatable, if every state has it.
    metatable: Option<String>,
}

/// Values copied from a state.
#[derive(Debug, Clone, Default)]
pub struct Image {
    tables: Vec<Contents>,
    functions: Vec<Code>,
    /// All upvalues, shared ones once.
    cells: Vec<Portable>,
    /// The values inside the wrappers of `collect`.
    collected: Vec<Portable>,
    roots: Vec<Portable>,
}

/// Copies values from a state.
struct Capture<'a> {
    stack: Stack<'a>,
    image: Image,
    /// Stack indices of: names of values that every state has; wrappers of `collect`, as keys (0: none); the
    /// list of found wrappers.
    names: c_int,
    wrappers: c_int,
    met: c_int,
    seen: HashMap<*const c_void, usize>,
    cells: HashMap<*const c_void, usize>,
    depth: usize,
}

impl Image {
    /// Takes the values at the stack indices `roots` of a state, and pushes an array of the wrappers
    /// that were met. `names` is the index of a table from what is not copied to its name,
    /// `wrappers` that of a table whose keys are what `collect` gave, or 0.
    ///
    /// # Errors
    /// The value that cannot be copied, by the name of its upvalue or key.
    pub fn capture(stack: Stack, roots: &[c_int], names: c_int, wrappers: c_int) -> Result<Image, String> {
        stack.new_table(0, 0);
        let met = stack.top();
        let mut capture = Capture {
            stack,
            image: Image::default(),
            names,
            wrappers,
            met,
            seen: HashMap::new(),
            cells: HashMap::new(),
            depth: 0,
        };
        for &root in roots {
            let taken = capture.take(root);
            // An error leaves further values on the stack.
            stack.set_top(met);
            capture.image.roots.push(taken?);
        }
        Ok(capture.image)
    }

    /// Number of values that `collect` has wrapped.
    pub fn collected(&self) -> usize {
        self.collected.len()
    }

    /// Makes the values anew in a state and pushes an array of them.
    ///
    /// # Errors
    /// The name of a value that this state does not have.
    pub fn push_roots(&self, stack: Stack) -> Result<(), String> {
        self.build(stack)?;
        stack.pop(1);
        Ok(())
    }

    /// Makes the values anew: pushes an array of the roots, and one of functions and tables that
    /// [`WrapperLocations`] refers to.
    ///
    /// # Errors
    /// The name of a value that this state does not have.
    pub(super) fn build(&self, stack: Stack) -> Result<WrapperLocations, String> {
        let mut locations = WrapperLocations { of: vec![Location::Nowhere; self.collected.len()] };
        if !stack.reserve(40) {
            return Err("stack overflow".to_owned());
        }
        stack.new_table(self.roots.len() as c_int, 0);
        let roots = stack.top();
        stack.new_table((self.tables.len() + self.functions.len()) as c_int, 0);
        let anchors = stack.top();
        for index in 0..self.tables.len() {
            stack.new_table(0, 0);
            stack.raw_set_index(anchors, index as c_int + 1);
        }
        for (index, code) in self.functions.iter().enumerate() {
            if !stack.load(&code.bytecode, c"=hook") {
                return Err("a function cannot be loaded".to_owned());
            }
            stack.raw_set_index(anchors, (self.tables.len() + index) as c_int + 1);
        }
        let mut holders: HashMap<usize, (usize, c_int)> = HashMap::new();
        for (index, code) in self.functions.iter().enumerate() {
            stack.raw_get_index(anchors, (self.tables.len() + index) as c_int + 1);
            let function = stack.top();
            for (n, &cell) in code.upvalues.iter().enumerate() {
                let n = n as c_int + 1;
                if let Some(&(holder, at)) = holders.get(&cell) {
                    stack.raw_get_index(anchors, (self.tables.len() + holder) as c_int + 1);
                    stack.join_upvalue(function, n, function + 1, at);
                    stack.set_top(function);
                    continue;
                }
                holders.insert(cell, (index, n));
                let value = &self.cells[cell];
                if let Portable::Collected(id) = value {
                    locations.of[*id] = Location::Upvalue(self.tables.len() + index, n);
                }
                self.push(stack, anchors, value)?;
                stack.set_upvalue(function, n);
            }
            stack.set_top(anchors);
        }
        for (index, contents) in self.tables.iter().enumerate() {
            stack.raw_get_index(anchors, index as c_int + 1);
            let table = stack.top();
            for (key, value) in &contents.entries {
                if let Portable::Collected(id) = value {
                    locations.of[*id] = Location::Field(index, key.clone());
                }
                self.push(stack, anchors, key)?;
                self.push(stack, anchors, value)?;
                stack.raw_set(table);
            }
            if let Some(name) = &contents.metatable {
                push_name(stack, name)?;
                stack.set_metatable(table);
            }
            stack.set_top(anchors);
        }
        for (index, root) in self.roots.iter().enumerate() {
            self.push(stack, anchors, root)?;
            stack.raw_set_index(roots, index as c_int + 1);
        }
        Ok(locations)
    }

    /// Pushes the value at a location. `anchors` is the stack index of the array of functions and tables.
    pub(super) fn push_location(
        &self,
        stack: Stack,
        anchors: c_int,
        location: &Location,
    ) -> Result<(), String> {
        match location {
            Location::Nowhere => stack.push_nil(),
            Location::Upvalue(index, n) => {
                stack.raw_get_index(anchors, *index as c_int + 1);
                stack.push_upvalue(-1, *n);
                stack.remove(-2);
            }
            Location::Field(index, key) => {
                stack.raw_get_index(anchors, *index as c_int + 1);
                self.push(stack, anchors, key)?;
                stack.raw_get(-2);
                stack.remove(-2);
            }
        }
        Ok(())
    }

    fn push(&self, stack: Stack, anchors: c_int, value: &Portable) -> Result<(), String> {
        match value {
            Portable::Nil => stack.push_nil(),
            Portable::Boolean(value) => stack.push_bool(*value),
            Portable::Number(value) => stack.push_number(*value),
            Portable::Text(text) => stack.push_bytes(text),
            Portable::Table(index) => stack.raw_get_index(anchors, *index as c_int + 1),
            Portable::Function(index) => {
                stack.raw_get_index(anchors, (self.tables.len() + index) as c_int + 1);
            }
            Portable::Name(name) => push_name(stack, name)?,
            Portable::Collected(id) => self.push(stack, anchors, &self.collected[*id])?,
        }
        Ok(())
    }
}

/// The locations of collected values in a worker's state, in their order.
#[derive(Debug)]
pub(super) struct WrapperLocations {
    pub(super) of: Vec<Location>,
}

/// A location in the array of functions and tables.
#[derive(Debug, Clone)]
pub(super) enum Location {
    Nowhere,
    Upvalue(usize, c_int),
    Field(usize, Portable),
}

/// Pushes the value of a dotted name in a state.
fn push_name(stack: Stack, name: &str) -> Result<(), String> {
    stack.push_value(GLOBALS);
    for part in name.split('.').filter(|part| *part != "_G") {
        if stack.kind(-1) != LuaType::Table {
            return Err(format!("`{name}` is not there in hooks"));
        }
        stack.push_str(part);
        stack.raw_get(-2);
        stack.remove(-2);
    }
    match stack.kind(-1) {
        LuaType::Nil => Err(format!("`{name}` is not there in hooks")),
        _ => Ok(()),
    }
}

impl Capture<'_> {
    /// Copies the value at a stack index.
    fn take(&mut self, index: c_int) -> Result<Portable, String> {
        let stack = self.stack;
        if self.depth > MAX_DEPTH || !stack.reserve(10) {
            return Err("tables are nested too deeply".to_owned());
        }
        match stack.kind(index) {
            LuaType::Nil => return Ok(Portable::Nil),
            LuaType::Boolean => return Ok(Portable::Boolean(stack.truth(index))),
            LuaType::Number => return Ok(Portable::Number(stack.number(index).unwrap_or_default())),
            LuaType::String => {
                return Ok(Portable::Text(stack.bytes(index).as_deref().unwrap_or_default().into()));
            }
            _ => {}
        }
        if let Some(name) = self.name_of(index) {
            return Ok(Portable::Name(name));
        }
        let address = stack.pointer(index);
        match stack.kind(index) {
            LuaType::Table => {
                if let Some(&id) = self.seen.get(&address) {
                    return Ok(if self.is_wrapper(index) {
                        Portable::Collected(id)
                    } else {
                        Portable::Table(id)
                    });
                }
                self.depth += 1;
                let taken = if self.is_wrapper(index) {
                    self.wrapper(index, address)
                } else {
                    self.table(index, address)
                };
                self.depth -= 1;
                taken
            }
            LuaType::Function if !stack.is_native(index) => {
                if let Some(&id) = self.seen.get(&address) {
                    return Ok(Portable::Function(id));
                }
                self.depth += 1;
                let taken = self.function(index, address);
                self.depth -= 1;
                taken
            }
            LuaType::Function => Err("a native function cannot be copied".to_owned()),
            LuaType::Thread => Err("a coroutine cannot be copied".to_owned()),
            LuaType::None => Err("C data cannot be copied; create it inside the hook".to_owned()),
            _ => Err("userdata cannot be copied".to_owned()),
        }
    }

    fn name_of(&self, index: c_int) -> Option<String> {
        self.stack.push_value(index);
        self.stack.raw_get(self.names);
        let name = self.stack.text(-1);
        self.stack.pop(1);
        name
    }

    fn is_wrapper(&self, index: c_int) -> bool {
        if self.wrappers == 0 {
            return false;
        }
        self.stack.push_value(index);
        self.stack.raw_get(self.wrappers);
        let found = self.stack.truth(-1);
        self.stack.pop(1);
        found
    }

    fn wrapper(&mut self, index: c_int, address: *const c_void) -> Result<Portable, String> {
        let id = self.image.collected.len();
        self.seen.insert(address, id);
        self.image.collected.push(Portable::Nil);
        self.stack.push_value(index);
        self.stack.raw_set_index(self.met, id as c_int + 1);
        self.stack.raw_get_index(index, 1);
        let inner = self.stack.top();
        self.image.collected[id] = self.take(inner)?;
        self.stack.set_top(inner - 1);
        Ok(Portable::Collected(id))
    }

    fn table(&mut self, index: c_int, address: *const c_void) -> Result<Portable, String> {
        let id = self.image.tables.len();
        self.seen.insert(address, id);
        self.image.tables.push(Contents::default());
        let stack = self.stack;
        if stack.metatable(index) {
            self.image.tables[id].metatable = self.name_of(stack.top());
            stack.pop(1);
        }
        stack.push_nil();
        while stack.next(index) {
            let at = stack.top();
            let key = self.take(at - 1)?;
            let value = self.take(at).map_err(|reason| match &key {
                Portable::Text(text) => format!("{}: {reason}", String::from_utf8_lossy(text)),
                Portable::Number(number) => format!("[{number}]: {reason}"),
                _ => reason,
            })?;
            self.image.tables[id].entries.push((key, value));
            stack.set_top(at - 1);
        }
        Ok(Portable::Table(id))
    }

    fn function(&mut self, index: c_int, address: *const c_void) -> Result<Portable, String> {
        let id = self.image.functions.len();
        self.seen.insert(address, id);
        let stack = self.stack;
        let bytecode = stack.dump(index).ok_or("a function cannot be copied")?;
        self.image.functions.push(Code { bytecode, upvalues: Vec::new() });
        for n in 1.. {
            let Some(name) = stack.push_upvalue(index, n) else { break };
            let value = stack.top();
            let cell = stack.upvalue_id(index, n);
            let known = self.cells.get(&cell).copied();
            let number = match known {
                Some(number) => number,
                None => {
                    let number = self.image.cells.len();
                    self.cells.insert(cell, number);
                    self.image.cells.push(Portable::Nil);
                    let name = name.to_string_lossy();
                    self.image.cells[number] =
                        self.take(value).map_err(|reason| format!("upvalue {name}: {reason}"))?;
                    number
                }
            };
            self.image.functions[id].upvalues.push(number);
            stack.set_top(value - 1);
        }
        Ok(Portable::Function(id))
    }
}

/// Converts a name for the C API.
pub(super) fn c_string(text: &str) -> CString {
    CString::new(text.replace('\0', "?")).expect("zero bytes are replaced")
}
