//! Compares the libraries with those of a real Redis server, and fuzzes them.

use mlua::{Error, Function, Lua, LuaString, Value};

use crate::tests::Redis;

/// One list of expressions per line.
const CASES: &str = r#"
cjson.encode({1, 2, {a = 'x/y\127\1\200"\n'}, {}, true, cjson.null, 1e15, 0.1, 1/3, 2^53, 1e100, 1e-5, 1700000000000})
cjson.encode({[1] = 1, [5] = 2}), cjson.encode({[1.5] = 1}), cjson.encode({[0] = 1}), cjson.encode(nil)
cjson.encode({[1] = 1, [11] = 2})
cjson.encode({[true] = 1})
cjson.encode(type)
cjson.encode(1/0)
cjson.encode()
cjson.encode(cycle)
cjson.encode(cjson.decode(' {"a" : [1, -2.5e3, null, {}, [], "\\ud83d\\ude00\200\\u0000\\/"] } '))
cjson.decode('0x10'), cjson.decode('+1'), cjson.decode('01'), cjson.decode('-inf'), cjson.decode('1e999'), cjson.decode(12)
cjson.decode(string.rep('[', 2000))
cjson.decode('')
cjson.decode('{"a":1,}')
cjson.decode('[1,]')
cjson.decode('[1 2]')
cjson.decode('{"a" 1}')
cjson.decode('{"a":1 true}')
cjson.decode('1 x')
cjson.decode('.5')
cjson.decode('"a')
cjson.decode('"\\x"')
cjson.decode('"\\ud800"')
cjson.decode({})
cjson.encode_max_depth(), cjson.encode_number_precision(), cjson.decode_invalid_numbers(), cjson.encode_sparse_array()
json.encode_sparse_array(true), json.encode({[20] = 1})
json.encode_invalid_numbers('null'), json.encode({1/0}), json.encode_invalid_numbers(true), json.encode({1/0, -1/0})
json.encode_number_precision(3), json.encode({math.pi, 12345, 999})
json.encode_number_precision(15)
json.decode_max_depth(1), json.decode('[[1]]')
json.decode_invalid_numbers(false), json.decode('0x10')
cmsgpack.pack(1, -1, 200, -200, 70000, 2^40, -2^40, 1.5, 0.1, 1/0, -2^63, nil, true, type, {}, {1, 2}, {a = 1}, {[2] = 1})
cmsgpack.pack(string.rep('x', 31), string.rep('x', 32), string.rep('x', 256), cycle)
cmsgpack.unpack(cmsgpack.pack(1, -1, 200, -200, 70000, -70000, 2^40, 1.5, 0.1, nil, false, string.rep('x', 300)))
cjson.encode(cmsgpack.unpack(cmsgpack.pack({1, {a = {2, 3}}})))
cmsgpack.pack()
cmsgpack.unpack('\212\0\0')
cmsgpack.unpack('\221\255\255\255\255\1')
cmsgpack.unpack_one('\1\2\3', 1)
cmsgpack.unpack_one('\1\2\3', 2)
cmsgpack.unpack_one('\1\2\3', 4)
cmsgpack.unpack_one('\1\2\3', -1)
cmsgpack.unpack_limit('\1\2\3', 2)
cmsgpack.unpack_limit('\1\2\3', 0, 1)
bit.tobit(2^32 + 5), bit.tobit(1.5), bit.tobit(2.5), bit.tobit(-1.5), bit.tobit(2^53 + 2), bit.bnot(0), bit.bswap(1)
bit.tohex(255), bit.tohex(-1, -4), bit.tohex(1, 0), bit.tohex(1, 20), bit.band('3', 1), bit.bor(1, 2, 4), bit.bxor(5, 1)
bit.lshift(1, 33), bit.rshift(-1, 1), bit.arshift(-256, 4), bit.rol(1, 33), bit.ror(1, 1)
bit.band()
bit.band(1, 'x')
struct.pack('>I2<i3bBhHlLTxfdc3c0s', 1, -2, 3, 4, 5, 6, 7, 8, 9, 1.5, 2.5, 'abcd', 'xy', 'z'), struct.pack('!4bi16', 1, -2)
struct.size('!4bi'), struct.size('!bd'), struct.size('bi'), struct.size('!2bxc3l'), struct.size('!4bi3bi3')
struct.unpack('>!4i2 I2 bf<dl', struct.pack('>!4i2 I2 bf<dl', -2, 65534, -1, 1.5, 0.1, -2^40))
struct.unpack('bc0s', '\2abcd\0e')
struct.unpack('b', 'abc', 3)
struct.size('s')
struct.size('i33')
struct.size('!3b')
struct.size('i99999999999')
struct.pack('=')
struct.pack('c5', 'ab')
struct.unpack('c0', 'abc')
struct.unpack('i', 'ab')
struct.unpack('s', 'ab')
struct.unpack('b', 'abc', 0)
"#;

fn lua() -> Lua {
    let lua = Lua::new();
    super::open(&lua).unwrap();
    lua
}

/// Returns the message that a library function raised.
fn message(error: &Error) -> String {
    match error {
        Error::CallbackError { cause, .. } => message(cause),
        Error::RuntimeError(text) => text.clone(),
        other => panic!("{other}"),
    }
}

/// Runs `test` with as much stack as a script has.
fn with_large_stack<T: Send>(test: impl FnOnce() -> T + Send) -> T {
    let thread = std::thread::Builder::new().stack_size(16 << 20);
    std::thread::scope(|scope| thread.spawn_scoped(scope, test).unwrap().join().unwrap())
}

#[tokio::test]
async fn results_and_errors_are_those_of_redis() {
    let Some(redis) = Redis::start().await else { return };
    let client = redis::Client::open(format!("redis://{}", redis.address)).unwrap();
    let mut connection = client.get_connection().unwrap();
    for case in CASES.trim().lines() {
        let script = format!(
            "local json, cycle = cjson.new(), {{}} cycle[1] = cycle \
             local function show(...) local all = {{...}} \
               for n = 1, select('#', ...) do all[n] = tostring(all[n]) end return table.concat(all, ' ') end \
             return show({case})"
        );
        let theirs = redis::cmd("EVAL").arg(&script).arg(0).query::<Vec<u8>>(&mut connection);
        let ours = with_large_stack(|| {
            let lua = lua();
            let result = lua.load(&script).eval::<LuaString>();
            result.map(|text| text.as_bytes().to_vec()).map_err(|error| message(&error))
        });
        match (ours, theirs) {
            (Ok(ours), Ok(theirs)) => {
                let [ours, theirs] = [ours, theirs].map(|text| text.escape_ascii().to_string());
                assert_eq!(ours, theirs, "{case}");
            }
            (Err(ours), Err(theirs)) => {
                assert!(theirs.to_string().contains(&ours), "{case}: {ours} | {theirs}");
            }
            (ours, theirs) => panic!("{case}: {ours:?} | {theirs:?}"),
        }
    }
}

#[test]
fn deep_input_and_huge_output_are_refused() {
    let doubled = "local t = {string.rep('x', 1e6)} for _ = 1, 15 do t = {t, t} end";
    for (script, expected) in [
        ("cmsgpack.unpack(string.rep('\\145', 1e6))".to_owned(), "1000 levels deep"),
        ("cmsgpack.unpack(string.rep('\\129', 1e6))".to_owned(), "1000 levels deep"),
        ("cmsgpack.unpack(string.rep('\\161x', 1e5))".to_owned(), "too many results"),
        (
            "struct.unpack(string.rep('c', 1e5), string.rep('x', 1e5))".to_owned(),
            "too many results",
        ),
        ("cjson.decode_max_depth(1e9) cjson.decode(string.rep('[', 1e6))".to_owned(), "(1001)"),
        ("local t = {} t.t = t cjson.encode_max_depth(1e9) cjson.encode(t)".to_owned(), "(1001)"),
        (format!("{doubled} cmsgpack.pack(t)"), "the result exceeds"),
    ] {
        let error = with_large_stack(|| message(&lua().load(&script).exec().unwrap_err()));
        assert!(error.contains(expected), "{script}: {error}");
    }
}

#[test]
fn a_reset_restores_the_settings() {
    let lua = lua();
    let encode = || lua.load("cjson.encode(1.25)").eval::<String>().unwrap();
    lua.load("cjson.encode_number_precision(1)").exec().unwrap();
    assert_eq!(encode(), "1");
    super::reset(&lua);
    assert_eq!(encode(), "1.25");
}

/// Runs `body` with arbitrary bytes as `data`, and with the same bytes mapped to `alphabet` as `text`. It may raise the
/// errors of library functions, but must not return `false`.
fn fuzz(alphabet: &[u8], body: &str) -> impl FnMut(&Vec<u8>) + std::panic::RefUnwindSafe {
    let lua = lua();
    let function: Function =
        lua.load(format!("local data, text = ... {body}")).into_function().unwrap();
    let state = std::panic::AssertUnwindSafe((lua, function));
    move |data| {
        let (lua, function) = &*state;
        let text: Vec<_> =
            data.iter().map(|byte| alphabet[usize::from(*byte) % alphabet.len()]).collect();
        let [data, text] = [data, &text].map(|bytes| lua.create_string(bytes).unwrap());
        match function.call::<Value>((&data, &text)) {
            Ok(result) => assert_ne!(result, Value::Boolean(false), "{data:?} {text:?}"),
            Err(error) => assert!(!message(&error).is_empty()),
        }
    }
}

#[test]
fn arbitrary_json_is_decoded_or_refused() {
    let body = "if cjson.decode(cjson.encode({data}))[1] ~= data then return false end \
                pcall(cjson.decode, data) return cjson.encode(cjson.decode(text))";
    let test = fuzz(br#"[[]]{}"""\u,:0d8-.e1 "#, body);
    bolero::check!().with_type::<Vec<u8>>().with_iterations(2_000).for_each(test);
}

#[test]
fn arbitrary_messagepack_is_decoded_or_refused() {
    let body = "if cmsgpack.unpack(cmsgpack.pack({data}))[1] ~= data then return false end \
                pcall(cmsgpack.unpack, data) return cmsgpack.pack(1, cmsgpack.unpack(text))";
    let test = fuzz(b"\x00\x01\x02\x81\x82\x91\x92\xa1\xc0\xc3\xca\xcb\xcf\xd9\xdc\xdf\xff", body);
    bolero::check!().with_type::<Vec<u8>>().with_iterations(2_000).for_each(test);
}

#[test]
fn arbitrary_formats_are_applied_or_refused() {
    let body = "pcall(struct.size, text) pcall(struct.pack, text, -1, 2^70, data, 0/0, 5, 6, 7) \
                pcall(bit.tohex, #data, -2^31) return struct.unpack(text, data:rep(8), #data % 5) and true";
    let test = fuzz(b"bBhHlLTiIfdxcs<>! 0129", body);
    bolero::check!().with_type::<Vec<u8>>().with_iterations(2_000).for_each(test);
}
