-- Builds the globals of scripts, and returns them with their read-only view.
--
-- Scripts get only what is listed at the end of this file. The wrappers have three purposes: no script changes what the
-- next one sees, no script catches the error that stops it, and no C function runs long without the instruction hook.
-- Each local has the name of its function, because Lua quotes that name in errors.

local check, caught, memory_max = ...

local collectgarbage, error, pcall, rawget, rawset = collectgarbage, error, pcall, rawget, rawset
local select, setmetatable, tonumber, type, unpack = select, setmetatable, tonumber, type, unpack

local globals = {}

-- Read-only tables ----------------------------------------------------------------------------------------------------

local READ_ONLY = 'Attempt to modify a readonly table'
-- The table behind each view. A view is empty, so every assignment reaches __newindex.
local originals = {}

local function refuse()
  error(READ_ONLY, 2)
end

local empty = {}
originals[empty] = {}
setmetatable(empty, { __newindex = refuse, __metatable = empty })

local function read_only(original)
  local view = setmetatable({}, { __index = original, __newindex = refuse, __metatable = empty })
  originals[view] = original
  return view
end

local function check_writable(t)
  if originals[t] then error(READ_ONLY, 0) end
end

function globals.rawget(t, key)
  return rawget(originals[t] or t, key)
end

function globals.rawset(t, key, value)
  check_writable(t)
  return rawset(t, key, value)
end

function globals.setmetatable(t, ...)
  check_writable(t)
  return setmetatable(t, ...)
end

-- Catching errors -----------------------------------------------------------------------------------------------------

local function after_call(ok, ...)
  if ok then return true, ... end
  return false, caught((...))
end

local function after_pcall(ok, ...)
  if ok then return true, ... end
  local problem = caught((...))
  local text = type(problem) == 'table' and rawget(problem, 'err')
  return false, type(text) == 'string' and text or problem
end

function globals.pcall(...)
  return after_pcall(pcall(...))
end

local function after_xpcall(handler, ok, ...)
  if ok then return true, ... end
  local _, result = after_call(pcall(handler, caught((...))))
  return false, result
end

-- The handler runs after the stack is unwound. Lua's own xpcall would run it with the instruction hook off.
function globals.xpcall(f, handler)
  return after_xpcall(handler, pcall(f))
end

local create, resume = coroutine.create, coroutine.resume

-- Each coroutine counts its own instructions, so many short ones would never reach the hook.
function coroutine.resume(...)
  check()
  return after_call(resume(...))
end

local function after_resume(ok, ...)
  if ok then return ... end
  error(caught((...)), 0)
end

function coroutine.wrap(f)
  local thread = create(f)
  return function(...)
    check()
    return after_resume(resume(thread, ...))
  end
end

-- Loops in C ----------------------------------------------------------------------------------------------------------

-- No list that fits in memory is longer. A sparse table can still claim to be.
local LENGTH_MAX = memory_max / 16
-- A call that moves more entries than this takes long enough to check the stop signal first.
local LENGTH_UNCHECKED = 10000
-- The difference of two such indexes fits in a C int.
local INDEX_MAX = 2 ^ 30 - 1

local function check_list(t)
  if originals[t] then error(READ_ONLY, 0) end
  if type(t) == 'table' and #t > LENGTH_UNCHECKED then
    check()
    if #t > LENGTH_MAX then error('table too large') end
  end
end

local function is_beyond(index, limit)
  local number = tonumber(index)
  return number and not (-limit <= number and number <= limit)
end

-- Makes the calls of a callback count as instructions, even if it is a C function.
local function counted(f)
  if type(f) ~= 'function' then return f end
  return function(a, b) return (f(a, b)) end
end

local function less(a, b)
  return a < b
end

-- The number of results overflows in Lua's own unpack (CVE-2025-46817).
-- Its arguments count towards its 8,000 stack slots, so none is added.
function globals.unpack(t, ...)
  local first, last = ...
  if last == nil and type(t) == 'table' then last = #t end
  if is_beyond(first or 1, INDEX_MAX) or is_beyond(last or 1, INDEX_MAX) then
    error('too many results to unpack')
  end
  return unpack(t, ...)
end

local insert, remove, sort, foreach, foreachi = table.insert, table.remove, table.sort, table.foreach, table.foreachi

function table.insert(t, ...)
  check_list(t)
  if select('#', ...) == 2 and is_beyond((...) or 1, LENGTH_UNCHECKED) then
    check()
    if is_beyond((...), LENGTH_MAX) then error("bad argument #2 to 'insert' (position out of bounds)") end
  end
  insert(t, ...)
end

function table.remove(t, position)
  check_list(t)
  return remove(t, position)
end

function table.sort(t, compare)
  check_list(t)
  if compare == nil then sort(t, less) else sort(t, counted(compare)) end
end

function table.foreach(t, f)
  return foreach(t, counted(f))
end

function table.foreachi(t, f)
  return foreachi(t, counted(f))
end

local rep, gmatch = string.rep, string.gmatch

function string.rep(text, ...)
  local count = tonumber((...) or '')
  if count and type(text) == 'string' then
    if text == '' or not (count >= 1) then return '' end
    if #text * count > memory_max then error('not enough memory', 0) end
  end
  return rep(text, ...)
end

-- The gmatch of string.rs finds one match, and also returns where to continue.
function string.gmatch(text, pattern)
  local offset = 0
  local function advance(next_offset, ...)
    offset = next_offset or offset
    return ...
  end
  return function() return advance(gmatch(text, pattern, offset)) end
end

string.gfind, string.dump = string.gmatch, nil

-- Tuning the collector would affect later scripts, so only these options do anything.
function globals.collectgarbage(option)
  if option == nil or option == 'collect' or option == 'count' or option == 'step' then
    check()
    return collectgarbage(option)
  end
  return 0
end

-- The globals ---------------------------------------------------------------------------------------------------------

for _, name in ipairs {
  '_VERSION', 'assert', 'error', 'gcinfo', 'getmetatable', 'ipairs', 'next', 'pairs', 'rawequal', 'select', 'tonumber',
  'tostring', 'type',
} do
  globals[name] = _G[name]
end

for _, name in ipairs { 'bit', 'cjson', 'cmsgpack', 'coroutine', 'math', 'redis', 'string', 'struct', 'table' } do
  globals[name] = read_only(_G[name])
end

getmetatable('').__metatable = read_only { __index = globals.string }
globals._G = read_only(globals)

setmetatable(globals, {
  __index = function(_, name)
    local shown = (type(name) == 'string' or type(name) == 'number') and name or type(name)
    error("Script attempted to access nonexistent global variable '" .. shown .. "'", 2)
  end,
})

return globals, globals._G
