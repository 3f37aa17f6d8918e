//! A Lua state that runs one script after another.
//!
//! Scripts can't change any value that outlives them, so the state is reused, and caches their compiled code.

use std::cell::RefCell;
use std::rc::Rc;

use mlua::chunk::ChunkMode;
use mlua::{Error, Function, HookTriggers, Lua, LuaOptions, StdLib, Table, Value, VmState};

use super::host::Context;
use super::redis::{self, CommandError};
use super::source::{Script, compile_error};
use super::stop::{self, Stop};
use super::{Invocation, convert, libraries};
use crate::wire::{ErrorReply, Response};

type Result<T, E = Error> = std::result::Result<T, E>;

/// How much memory a script may allocate, counting its arguments and its uncollected garbage.
pub(super) const MEMORY_BYTES_MAX: usize = 64 << 20;
/// The stack of a thread that runs scripts. Enough for Lua's 200 nested C calls and the deepest conversion, in a debug build.
pub(super) const STACK_BYTES: usize = 32 << 20;
/// The size of a string that each state keeps. Lua collects garbage whenever its heap has doubled, which a nearly empty heap
/// does every few scripts. That took 13% of the time of BullMQ's scripts.
const BALLAST_BYTES: usize = 1 << 20;
/// The number of instructions between checks of the stop signal.
const INSTRUCTIONS_PER_CHECK: u32 = 500;
/// The chunk name of scripts.
const CHUNK: &str = "@user_script";
/// The number of stack frames in which to look for the line of an error.
const FRAMES_MAX: usize = 16;
/// The error value of a failed allocation. Lua's `pcall` returns nothing else that identifies one.
const OUT_OF_MEMORY: &str = "not enough memory";

pub(super) struct Vm {
    lua: Lua,
    /// The compiled scripts, by digest.
    compiled: Table,
    /// The globals of scripts.
    globals: Table,
    /// The read-only view of `globals` that scripts get.
    environment: Table,
    /// Lua's own `xpcall`.
    xpcall: Function,
    /// The message handler, which sets `uncaught`.
    handler: Function,
    uncaught: Rc<RefCell<Option<Uncaught>>>,
}

/// The error that ended a script.
struct Uncaught {
    text: String,
    /// Unknown if a tail call has replaced all of the script's frames.
    line: Option<usize>,
}

impl Vm {
    pub(super) fn new() -> Result<Self> {
        let lua = Lua::new_with(StdLib::TABLE | StdLib::STRING | StdLib::MATH, LuaOptions::new())?;
        lua.set_named_registry_value("ballast", lua.create_string(vec![0; BALLAST_BYTES])?)?;
        libraries::open(&lua)?;
        libraries::replace_builtins(&lua)?;
        lua.globals().raw_set("redis", redis::library(&lua)?)?;

        let check = lua.create_function(|lua, ()| stop::check(lua))?;
        let sandbox = compile(&lua, "=sandbox", include_bytes!("sandbox.lua"))?;
        let (globals, environment) =
            sandbox.call((check, lua.create_function(caught)?, MEMORY_BYTES_MAX))?;

        let uncaught = Rc::new(RefCell::new(None));
        let slot = uncaught.clone();
        let handler = lua.create_function(move |lua, error| {
            slot.replace(Some(Uncaught::new(lua, error)?));
            Ok(())
        })?;
        // Coroutines inherit a global hook.
        let triggers = HookTriggers::new().every_nth_instruction(INSTRUCTIONS_PER_CHECK);
        lua.set_global_hook(triggers, |lua, _| stop::check(lua).map(|()| VmState::Continue))?;
        let (compiled, xpcall) = (lua.create_table()?, lua.globals().raw_get("xpcall")?);
        Ok(Self { lua, compiled, globals, environment, xpcall, handler, uncaught })
    }

    /// Sets the limits of the next job, which may allocate `bytes_max`. Returns the size that the state may then reach.
    pub(super) fn begin(&self, stop: Stop, bytes_max: usize) -> Result<usize> {
        self.lua.set_app_data(stop);
        let limit = self.used_bytes() + bytes_max;
        self.lua.set_memory_limit(limit).map(|_| limit)
    }

    /// Returns the size of the state, including its garbage.
    pub(super) fn used_bytes(&self) -> usize {
        self.lua.used_memory()
    }

    /// Returns whether the transaction of the current job has failed.
    pub(super) fn has_failed(&self) -> bool {
        Context::of(&self.lua).is_ok_and(|context| context.host.has_failed())
    }

    /// Forgets the last job. Returns `None` if the state must not be reused, or doesn't fit into `bytes_max`.
    pub(super) fn finish(self, bytes_max: usize) -> Option<Self> {
        self.lua.remove_app_data::<Context>();
        self.uncaught.take();
        libraries::reset(&self.lua);
        self.globals.raw_set("KEYS", Value::Nil).ok()?;
        self.globals.raw_set("ARGV", Value::Nil).ok()?;
        if self.used_bytes() <= bytes_max {
            return Some(self);
        }
        self.lua.gc_collect().ok()?;
        // A state that is nearly full would be collected after every script.
        (self.used_bytes() <= bytes_max / 4 * 3).then_some(self)
    }

    /// Compiles a script, unless it is cached.
    pub(super) fn compile(&self, script: &Script) -> Result<Function, ErrorReply> {
        let compiled = || {
            if let Some(function) = self.compiled.raw_get(script.digest.as_str())? {
                return Ok(function);
            }
            let function = compile(&self.lua, CHUNK, script.code())?;
            function.set_environment(self.environment.clone())?;
            self.compiled.raw_set(script.digest.as_str(), &function)?;
            Ok(function)
        };
        compiled().map_err(|error| match error {
            Error::SyntaxError { message, .. } => compile_error(&message),
            error => self.fail(&error),
        })
    }

    /// Runs a script and returns its reply.
    pub(super) fn run(
        &self,
        invocation: &Invocation,
        context: Context,
    ) -> Result<Response, ErrorReply> {
        let function = self.compile(&invocation.script)?;
        let returned =
            self.call(function, invocation, context).map_err(|error| self.fail(&error))?;
        returned.map_err(|Uncaught { text, line }| {
            let place = line.map(|line| format!(", on {CHUNK}:{line}")).unwrap_or_default();
            let text = format!("{text} script: {}{place}.", invocation.script.digest);
            Context::of(&self.lua).map_or_else(|error| self.fail(&error), |it| it.error(text))
        })
    }

    fn call(
        &self,
        function: Function,
        invocation: &Invocation,
        context: Context,
    ) -> Result<Result<Response, Uncaught>> {
        let lua = &self.lua;
        for (name, words) in [("KEYS", &invocation.keys), ("ARGV", &invocation.arguments)] {
            let table = lua.create_table_with_capacity(words.len(), 0)?;
            for (index, word) in (1..).zip(words) {
                table.raw_seti(index, lua.create_string(word)?)?;
            }
            self.globals.raw_set(name, table)?;
        }
        libraries::seed(lua, context.host.random_seed());
        lua.set_app_data(context);
        let (is_ok, value): (bool, Value) = self.xpcall.call((function, &self.handler))?;
        if is_ok {
            return convert::to_reply(lua, &value).map(Ok);
        }
        // Lua doesn't call the handler after a failed allocation.
        let value = caught(lua, value)?;
        self.uncaught.take().map_or_else(|| Uncaught::new(lua, value), Ok).map(Err)
    }

    /// Stops the script after an error that it didn't raise itself.
    fn fail(&self, error: &Error) -> ErrorReply {
        let message = message(&self.lua, error);
        stop::because(&self.lua, &message);
        ErrorReply::new(format!("ERR {message}"))
    }
}

/// Compiles source text. The garbage collector is paused, because the parser doesn't anchor the chunk's name
/// (CVE-2025-49844).
fn compile(lua: &Lua, name: &str, code: &[u8]) -> Result<Function> {
    lua.gc_stop();
    let function = lua.load(code).set_name(name).set_mode(ChunkMode::Text).into_function();
    lua.gc_restart();
    function
}

fn root_cause(error: &Error) -> &Error {
    match error {
        Error::CallbackError { cause, .. } => root_cause(cause),
        error => error,
    }
}

/// Returns the text of an error from Rust. A failed allocation stops the script.
fn message(lua: &Lua, error: &Error) -> String {
    match root_cause(error) {
        Error::RuntimeError(text) => {
            text.split("\nstack traceback:").next().unwrap_or_default().to_owned()
        }
        Error::MemoryError(_) => out_of_memory(lua).to_string(),
        error => error.to_string(),
    }
}

fn out_of_memory(lua: &Lua) -> Error {
    stop::because(lua, format!("the script used more than {MEMORY_BYTES_MAX} bytes of memory"))
}

/// Converts a caught error to the value that a script sees. Fails if the script must stop instead.
fn caught(lua: &Lua, error: Value) -> Result<Value> {
    stop::check(lua)?;
    let value = match error {
        Value::Error(error) => match root_cause(&error).downcast_ref() {
            Some(CommandError(text)) => convert::tagged(lua, "err", text.as_str())?,
            None => Value::String(lua.create_string(message(lua, &error))?),
        },
        value => value,
    };
    if value.as_string().is_some_and(|text| *text.as_bytes() == *OUT_OF_MEMORY.as_bytes()) {
        return Err(out_of_memory(lua));
    }
    stop::check(lua).map(|()| value)
}

impl Uncaught {
    /// Describes an error while its stack frames still exist. It calls no metamethod: the instruction hook is off while
    /// Lua handles an error that the hook raised.
    fn new(lua: &Lua, error: Value) -> Result<Self> {
        let line = (1..FRAMES_MAX).find_map(|level| {
            lua.inspect_stack(level, |frame| {
                frame.current_line().filter(|_| frame.source().source.as_deref() == Some(CHUNK))
            })?
        });
        let is_from_rust = error.is_error();
        // An error in a message handler would call the handler again.
        let text = match caught(lua, error).unwrap_or_default() {
            Value::Table(table) => match lua.coerce_string(table.raw_get("err")?)? {
                Some(text) => text.to_string_lossy(),
                None => "ERR unknown error".to_owned(),
            },
            Value::String(text) => {
                format!("ERR {}", at_line(&text.to_string_lossy(), line, is_from_rust))
            }
            value => format!("ERR {}", value.to_string()?),
        };
        Ok(Self { text, line })
    }
}

/// Gives the error of a library function the script's position, as Lua does for its own functions.
fn at_line(text: &str, line: Option<usize>, is_from_rust: bool) -> String {
    let unplaced = match text.strip_prefix("sandbox:") {
        Some(rest) => rest.split_once(": ").map(|(_line, text)| text),
        None => Some(text).filter(|text| is_from_rust && !text.starts_with("user_script:")),
    };
    match (unplaced, line) {
        (Some(text), Some(line)) => format!("user_script:{line}: {text}"),
        (unplaced, _) => unplaced.unwrap_or(text).to_owned(),
    }
}
