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
const MAX_TABLE_ELEMENTS: usize = 10_000;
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
    written_bytes: u64,
    limits: StoreLimits,
}

impl Call {
    /// Counts `bytes` towards the size limit of the change.
    fn charge(&mut self, bytes: u64) -> Result<(), Error> {
        self.written_bytes += bytes;
        if self.written_bytes > MAX_CHANGE_BYTES {
            return Err(Error::new("the state change is too large"));
        }
        Ok(())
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
        let linker = link_host_functions(&Engine::new(&config)).expect("import names are unique");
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
    pub fn has_program(&self, name: &str) -> bool {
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
        let invalid_module = |error: &dyn ToString| ProgramError::Invalid(error.to_string().lines().take(1).collect());
        let binary = wat::parse_bytes(program).map_err(|error| one_line_error(&error))?;
        let module = Module::new(self.linker.engine(), &binary[..]).map_err(|error| invalid_module(&error))?;
        self.instantiate(&module, State::default(), Bytes::new()).map_err(|error| invalid_module(&error))?;
        self.programs.insert(name.into(), (module, binary.len()));
        Ok(())
    }

    fn instantiate(&self, module: &Module, state: State, request: Bytes) -> Result<Instance, Error> {
        let limits = StoreLimitsBuilder::new()
            .memories(1)
            .memory_size(MAX_MEMORY_BYTES)
            .tables(1)
            .table_elements(MAX_TABLE_ELEMENTS);
        let call = Call {
            state,
            request,
            response: Bytes::new(),
            change: WriteSet::default(),
            messages: Vec::new(),
            written_bytes: 0,
            limits: limits.build(),
        };
        let mut store = Store::new(self.linker.engine(), call);
        store.limiter(|call| &mut call.limits);
        store.set_fuel(FUEL)?;
        let instance = self.linker.instantiate_and_start(&mut store, module)?;
        let handle = instance.get_typed_func(&store, "handle")?;
        let memory = instance.get_memory(&store, "memory");
        Ok((store, handle, memory))
    }
}

/// Formats a `wat` error as a single line. `wat` exposes the position only in its error text: on a separate line, or
/// after the message if the source line is long.
fn one_line_error(error: &wat::Error) -> ProgramError {
    let text = error.to_string();
    let (message_text, position_text) = text.split_once("<anon>:").unwrap_or((&text, ""));
    let message = message_text.lines().next().unwrap_or_default().trim_end_matches(" at ");
    let position = position_text.lines().next().and_then(|line| line.split_once(':'));
    ProgramError::Text(match position {
        Some((line, column)) => format!("line {line}, column {column}: {message}"),
        None => message.into(),
    })
}

impl Runtime for Wasm {
    fn call(&self, program: &str, state: &State, request: &Bytes) -> RunResult {
        let Some((module, program_bytes)) = self.programs.get(program) else {
            return RunResult::with_response(Err(Fault::NoProgram));
        };
        let Ok((mut store, handle, memory)) = self.instantiate(module, state.clone(), request.clone()) else {
            return RunResult { fuel: FUEL, ..RunResult::with_response(Err(Fault::Trap)) };
        };
        let outcome = handle.call(&mut store, ());

        // The size of a non-exported memory is unknown, so charge for the maximum.
        let instance_bytes = program_bytes + memory.map_or(MAX_MEMORY_BYTES, |memory| memory.data_size(&store));
        let execution_fuel = FUEL.saturating_sub(store.get_fuel().unwrap_or(0));
        let fuel = execution_fuel + INSTANCE_FUEL + (instance_bytes / BYTES_PER_FUEL) as u64;

        let Call { response, change, messages, written_bytes, .. } = store.into_data();
        let response = match outcome {
            Ok(()) => Ok(response),
            Err(_) if written_bytes > MAX_CHANGE_BYTES => Err(Fault::TooLarge),
            Err(error) if error.as_trap_code() == Some(TrapCode::OutOfFuel) => Err(Fault::OutOfFuel),
            Err(_) => Err(Fault::Trap),
        };
        RunResult { response, change, messages, fuel }
    }
}

type ProgramCaller<'a> = Caller<'a, Call>;

fn link_host_functions(engine: &Engine) -> Result<Linker<Call>, Error> {
    let mut linker = Linker::new(engine);
    linker.func_wrap("agent", "request", |mut program: ProgramCaller, address: u32, capacity: u32| {
        let request = program.data().request.clone();
        copy_to_memory(&mut program, address, capacity, &request)
    })?;
    linker.func_wrap(
        "agent",
        "get",
        |mut program: ProgramCaller, key_address: u32, key_length: u32, address: u32, capacity: u32| {
            let key = copy_from_memory(&mut program, key_address, key_length)?;
            let Call { change, state, .. } = program.data();
            // A request reads its own writes.
            let value = match change.0.get(&key) {
                Some(new_value) => new_value.clone(),
                None => state.get(&key).cloned(),
            };
            match value {
                Some(value) => copy_to_memory(&mut program, address, capacity, &value),
                None => Ok(-1),
            }
        },
    )?;
    linker.func_wrap(
        "agent",
        "set",
        |mut program: ProgramCaller, key_address: u32, key_length: u32, address: u32, length: u32| {
            let value = copy_from_memory(&mut program, address, length)?;
            write_key(&mut program, key_address, key_length, Some(value))
        },
    )?;
    linker.func_wrap("agent", "delete", |mut program: ProgramCaller, key_address: u32, key_length: u32| {
        write_key(&mut program, key_address, key_length, None)
    })?;
    linker.func_wrap(
        "agent",
        "send",
        |mut program: ProgramCaller, name_address: u32, name_length: u32, address: u32, length: u32| {
            // Read one byte past the limit, so that an overlong name is detected.
            let name = copy_from_memory(&mut program, name_address, name_length.min(MAX_NAME_BYTES as u32 + 1))?;
            let message = AgentMessage {
                to: String::from_utf8_lossy(&name).into(),
                bytes: copy_from_memory(&mut program, address, length)?,
            };
            let call = program.data_mut();
            call.charge(message_bytes(&message.bytes))?;
            call.messages.push(message);
            Ok::<(), Error>(())
        },
    )?;
    linker.func_wrap("agent", "answer", |mut program: ProgramCaller, address: u32, length: u32| {
        let response = copy_from_memory(&mut program, address, length)?;
        program.data_mut().response = response;
        Ok::<(), Error>(())
    })?;
    Ok(linker)
}

fn write_key(
    program: &mut ProgramCaller,
    key_address: u32,
    key_length: u32,
    value: Option<Bytes>,
) -> Result<(), Error> {
    let key = copy_from_memory(program, key_address, key_length)?;
    let call = program.data_mut();
    let value_bytes = value.as_ref().map_or(0, |value| value.len() as u64);
    call.charge(KEY_OVERHEAD_BYTES + u64::from(key_length) + value_bytes)?;
    call.change.0.insert(key, value);
    Ok(())
}

fn copy_from_memory(program: &mut ProgramCaller, address: u32, length: u32) -> Result<Bytes, Error> {
    Ok(Bytes::copy_from_slice(memory_slice(program, address, length as usize)?))
}

/// Copies as much of `bytes` as fits into the program's buffer. Returns the full length of `bytes`.
fn copy_to_memory(program: &mut ProgramCaller, address: u32, capacity: u32, bytes: &[u8]) -> Result<i32, Error> {
    let prefix = bytes.get(..capacity as usize).unwrap_or(bytes);
    memory_slice(program, address, prefix.len())?.copy_from_slice(prefix);
    Ok(i32::try_from(bytes.len()).unwrap_or(i32::MAX))
}

/// Returns a slice of the program's memory and charges fuel for the access.
fn memory_slice<'a>(program: &'a mut ProgramCaller, address: u32, length: usize) -> Result<&'a mut [u8], Error> {
    let fuel = program.get_fuel()?.checked_sub(KEY_OVERHEAD_BYTES + length as u64).ok_or(TrapCode::OutOfFuel)?;
    program.set_fuel(fuel)?;
    let memory = program.get_export("memory").and_then(Extern::into_memory).ok_or(TrapCode::MemoryOutOfBounds)?;
    let slice = memory.data_mut(program).get_mut(address as usize..).and_then(|tail| tail.get_mut(..length));
    Ok(slice.ok_or(TrapCode::MemoryOutOfBounds)?)
}
