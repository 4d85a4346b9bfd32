//! A WebAssembly runtime for agents.
//!
//! Each request gets a new instance in the interpreter `wasmi`, with bounded fuel and memory. A program exports
//! `memory` and the function `handle`. It may import six functions of the module `agent`, whose parameters are pairs
//! of an address and a length:
//!
//! | function | description |
//! | --- | --- |
//! | `request(buffer) -> length` | copies as much of the request as fits |
//! | `get(key, buffer) -> length` | copies as much of the value as fits; −1 if there is none |
//! | `set(key, value)` | stores a value |
//! | `delete(key)` | deletes a key |
//! | `send(name, bytes)` | sends a message to an agent or a device |
//! | `answer(bytes)` | sets the response |

use std::collections::BTreeMap;

use bytes::Bytes;
use wasmi::{
    Caller, CompilationMode, Config, EnforcedLimits, Engine, Error, Extern, Linker, Memory, Module, Store, StoreLimits,
    StoreLimitsBuilder, TrapCode, TypedFunc,
};

use super::{
    AgentMessage, FUEL, Fault, KEY_OVERHEAD_BYTES, MAX_CHANGE_BYTES, MAX_NAME_BYTES, RunResult, Runtime, State,
    WriteSet, message_bytes,
};

/// Instantiation costs this much fuel, plus one unit per `BYTES_PER_FUEL` bytes of program and memory.
const INSTANCE_FUEL: u64 = 4_096;
const BYTES_PER_FUEL: usize = 16;
/// The maximum linear memory of an instance.
pub const MAX_MEMORY_BYTES: usize = 16 << 20;
/// The maximum number of elements in an instance's table.
const MAX_TABLE: usize = 10_000;
/// The maximum program size. A program is replicated as one log entry, and a larger one would delay heartbeats.
pub const MAX_PROGRAM_BYTES: usize = 1 << 20;

/// The built-in programs.
const BUILTIN: [(&str, &str); 4] = [
    ("counter", include_str!("../../agents/counter.wat")),
    ("queue", include_str!("../../agents/queue.wat")),
    ("cache", include_str!("../../agents/cache.wat")),
    ("relay", include_str!("../../agents/relay.wat")),
];

/// An error from installing a program.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProgramError {
    /// The program is larger than 1 MiB.
    #[error("the program is larger than 1 MiB: reduce its size")]
    TooLong,
    /// The text format has a syntax error. The message includes the line and column.
    #[error("invalid WebAssembly text: {0}")]
    Text(String),
    /// The module cannot be decoded, validated or instantiated.
    #[error("invalid agent module (it must export `handle` and import only from `agent`): {0}")]
    Invalid(String),
}

/// The inputs and outputs of one request.
#[derive(Debug)]
struct Call {
    state: State,
    request: Bytes,
    response: Bytes,
    change: WriteSet,
    messages: Vec<AgentMessage>,
    written: u64,
    limits: StoreLimits,
}

impl Call {
    fn count(&mut self, bytes: u64) -> Result<(), Error> {
        self.written += bytes;
        if self.written > MAX_CHANGE_BYTES { Err(Error::new("the state change is too large")) } else { Ok(()) }
    }
}

/// A program instantiated for one request: its store, its `handle` function and its exported memory.
type Instance = (Store<Call>, TypedFunc<(), ()>, Option<Memory>);

/// A runtime for WebAssembly programs.
#[derive(Debug)]
pub struct Wasm {
    linker: Linker<Call>,
    /// Each compiled program and the size of its binary, by name.
    programs: BTreeMap<String, (Module, usize)>,
}

impl Wasm {
    /// A runtime without programs.
    #[must_use]
    pub fn empty() -> Self {
        let mut config = Config::default();
        // Lazy compilation would charge the compilation's fuel to the first request.
        config.consume_fuel(true).compilation_mode(CompilationMode::Eager).enforced_limits(EnforcedLimits::strict());
        let linker = imports(&Engine::new(&config)).expect("import names are unique");
        Self { linker, programs: BTreeMap::new() }
    }

    /// A runtime with the programs `counter`, `queue`, `cache` and `relay`.
    #[must_use]
    pub fn builtin() -> Self {
        let mut runtime = Self::empty();
        for (name, text) in BUILTIN {
            runtime.install(name, text.as_bytes()).expect("bundled programs are covered by tests");
        }
        runtime
    }

    /// Whether a program of this name is installed.
    #[must_use]
    pub fn has(&self, name: &str) -> bool {
        self.programs.contains_key(name)
    }

    /// Installs a program in the binary or the text format.
    ///
    /// # Errors
    /// Returns an error if the program is too large or is not a valid agent module.
    pub fn install(&mut self, name: &str, program: &[u8]) -> Result<(), ProgramError> {
        if program.len() > MAX_PROGRAM_BYTES {
            return Err(ProgramError::TooLong);
        }
        let invalid = |error: &dyn ToString| ProgramError::Invalid(error.to_string().lines().take(1).collect());
        let binary = wat::parse_bytes(program).map_err(|error| in_one_line(&error))?;
        let module = Module::new(self.linker.engine(), &binary[..]).map_err(|error| invalid(&error))?;
        self.instantiate(&module, State::default(), Bytes::new()).map_err(|error| invalid(&error))?;
        self.programs.insert(name.into(), (module, binary.len()));
        Ok(())
    }

    fn instantiate(&self, module: &Module, state: State, request: Bytes) -> Result<Instance, Error> {
        let limits =
            StoreLimitsBuilder::new().memories(1).memory_size(MAX_MEMORY_BYTES).tables(1).table_elements(MAX_TABLE);
        let call = Call {
            state,
            request,
            response: Bytes::new(),
            change: WriteSet::default(),
            messages: Vec::new(),
            written: 0,
            limits: limits.build(),
        };
        let mut store = Store::new(self.linker.engine(), call);
        store.limiter(|call| &mut call.limits);
        store.set_fuel(FUEL)?;
        let instance = self.linker.instantiate_and_start(&mut store, module)?;
        let (handle, memory) = (instance.get_typed_func(&store, "handle")?, instance.get_memory(&store, "memory"));
        Ok((store, handle, memory))
    }
}

/// Formats a `wat` error as a single line. `wat` exposes the position only in its error text: on a separate line, or
/// after the message if the source line is long.
fn in_one_line(error: &wat::Error) -> ProgramError {
    let text = error.to_string();
    let (before, after) = text.split_once("<anon>:").unwrap_or((&text, ""));
    let message = before.lines().next().unwrap_or_default().trim_end_matches(" at ");
    ProgramError::Text(match after.lines().next().and_then(|position| position.split_once(':')) {
        Some((line, column)) => format!("line {line}, column {column}: {message}"),
        None => message.into(),
    })
}

impl Runtime for Wasm {
    fn call(&self, program: &str, state: &State, request: &Bytes) -> RunResult {
        let Some((module, length)) = self.programs.get(program) else {
            return RunResult::with_response(Err(Fault::NoProgram));
        };
        let Ok((mut store, handle, memory)) = self.instantiate(module, state.clone(), request.clone()) else {
            return RunResult { fuel: FUEL, ..RunResult::with_response(Err(Fault::Trap)) };
        };
        let ended = handle.call(&mut store, ());
        // The size of a non-exported memory is unknown, so charge for the maximum.
        let bytes = length + memory.map_or(MAX_MEMORY_BYTES, |memory| memory.data_size(&store));
        let fuel = FUEL.saturating_sub(store.get_fuel().unwrap_or(0)) + INSTANCE_FUEL + (bytes / BYTES_PER_FUEL) as u64;
        let Call { response, change, messages: effects, written, .. } = store.into_data();
        let response = match ended {
            Ok(()) => Ok(response),
            Err(_) if written > MAX_CHANGE_BYTES => Err(Fault::TooLarge),
            Err(error) if error.as_trap_code() == Some(TrapCode::OutOfFuel) => Err(Fault::OutOfFuel),
            Err(_) => Err(Fault::Trap),
        };
        RunResult { response, change, messages: effects, fuel }
    }
}

type Program<'a> = Caller<'a, Call>;

fn imports(engine: &Engine) -> Result<Linker<Call>, Error> {
    let mut linker = Linker::new(engine);
    linker.func_wrap("agent", "request", |mut program: Program, at: u32, capacity: u32| {
        let request = program.data().request.clone();
        give(&mut program, at, capacity, &request)
    })?;
    linker.func_wrap("agent", "get", |mut program: Program, key: u32, length: u32, at: u32, capacity: u32| {
        let key = take(&mut program, key, length)?;
        let Call { change, state, .. } = program.data();
        let value = change.0.get(&key).cloned().unwrap_or_else(|| state.get(&key).cloned());
        value.map_or(Ok(-1), |value| give(&mut program, at, capacity, &value))
    })?;
    linker.func_wrap("agent", "set", |mut program: Program, key: u32, length: u32, at: u32, bytes: u32| {
        let value = take(&mut program, at, bytes)?;
        write(&mut program, key, length, Some(value))
    })?;
    linker.func_wrap("agent", "delete", |mut program: Program, key: u32, length: u32| {
        write(&mut program, key, length, None)
    })?;
    linker.func_wrap("agent", "send", |mut program: Program, name: u32, length: u32, at: u32, bytes: u32| {
        // Read one byte past the limit, so that an overlong name is detected.
        let name = take(&mut program, name, length.min(MAX_NAME_BYTES as u32 + 1))?;
        let effect = AgentMessage { to: String::from_utf8_lossy(&name).into(), bytes: take(&mut program, at, bytes)? };
        let call = program.data_mut();
        call.count(message_bytes(&effect.bytes)).map(|()| call.messages.push(effect))
    })?;
    linker.func_wrap("agent", "answer", |mut program: Program, at: u32, length: u32| {
        take(&mut program, at, length).map(|response| program.data_mut().response = response)
    })?;
    Ok(linker)
}

fn write(program: &mut Program, key: u32, length: u32, value: Option<Bytes>) -> Result<(), Error> {
    let key = take(program, key, length)?;
    let call = program.data_mut();
    call.count(KEY_OVERHEAD_BYTES + u64::from(length) + value.as_ref().map_or(0, |value| value.len() as u64))?;
    call.change.0.insert(key, value);
    Ok(())
}

fn take(program: &mut Program, at: u32, length: u32) -> Result<Bytes, Error> {
    Ok(Bytes::copy_from_slice(window(program, at, length as usize)?))
}

fn give(program: &mut Program, at: u32, capacity: u32, bytes: &[u8]) -> Result<i32, Error> {
    let fitting = bytes.get(..capacity as usize).unwrap_or(bytes);
    window(program, at, fitting.len())?.copy_from_slice(fitting);
    Ok(i32::try_from(bytes.len()).unwrap_or(i32::MAX))
}

/// Returns a slice of the program's memory and charges fuel for the access.
fn window<'a>(program: &'a mut Program, at: u32, length: usize) -> Result<&'a mut [u8], Error> {
    let fuel = program.get_fuel()?.checked_sub(KEY_OVERHEAD_BYTES + length as u64).ok_or(TrapCode::OutOfFuel)?;
    program.set_fuel(fuel)?;
    let memory = program.get_export("memory").and_then(Extern::into_memory).ok_or(TrapCode::MemoryOutOfBounds)?;
    let window = memory.data_mut(program).get_mut(at as usize..).and_then(|rest| rest.get_mut(..length));
    Ok(window.ok_or(TrapCode::MemoryOutOfBounds)?)
}
