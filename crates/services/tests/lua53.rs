//! The Rust interface of Lua 5.3.

use splay_lua53::Interpreter;

#[test]
fn the_bytes_of_a_string_outlive_its_collection() {
    let text = "x".repeat(100);
    let reuse_its_memory = b"collectgarbage() kept = {} for i = 1, 1000 do kept[i] = ('y'):rep(100) end";
    let read = Interpreter::default().run(|stack| {
        stack.push_str(&text);
        let bytes = stack.bytes(-1).unwrap();
        stack.pop(1);
        stack.load(reuse_its_memory, c"=test").unwrap();
        assert!(stack.protected_call(0));
        String::from_utf8_lossy(&bytes).into_owned()
    });
    assert_eq!(read, Ok(text));
}
