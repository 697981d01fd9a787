//! The Lua functions that `splay.rpc`, `splay.urpc` and `splay.rpcq` have in common.

/// Declares `FUNCTIONS`, the shared native functions of a [`super::call::Carrier`] that is a
/// [`super::serve::Serve`] as well.
macro_rules! shared_functions {
    ($carrier:ty) => {
        $crate::native! {
            fn acall(cx, stack) { super::call::make(cx.extension::<$carrier>(), cx, stack, Style::Acall) }
            fn call(cx, stack) { super::call::make(cx.extension::<$carrier>(), cx, stack, Style::Call) }
            fn try_(cx, stack) { super::call::make(cx.extension::<$carrier>(), cx, stack, Style::Try) }
            fn ping(cx, stack) { super::call::make(cx.extension::<$carrier>(), cx, stack, Style::Ping) }

            /// `settings(table)`: where settings are read at every call.
            fn settings(cx, stack) {
                stack.set_top(1);
                super::call::Carrier::common(&*cx.extension::<$carrier>()).set_settings(stack);
                Ok($crate::vm::Return::Values(0))
            }

            /// `calls() -> number of calls made`
            fn calls(cx, stack) {
                let carrier = cx.extension::<$carrier>();
                stack.push_number(super::call::Carrier::common(&*carrier).calls.get() as f64);
                Ok($crate::vm::Return::Values(1))
            }

            /// `server(port or node[, max[, backlog]]) -> true` or `nil, error`
            fn server(cx, stack) { super::serve::start(cx.extension::<$carrier>(), cx, stack) }

            /// `stop_server(port or node)`
            fn stop_server(cx, stack) {
                if let Some(port) = super::serve::port_of(stack, 1) {
                    super::serve::Serve::stop(&*cx.extension::<$carrier>(), cx, port);
                }
                Ok($crate::vm::Return::Values(0))
            }
        }

        const FUNCTIONS: &[(&std::ffi::CStr, $crate::vm::NativeFunction)] = &[
            (c"acall", acall),
            (c"call", call),
            (c"try", try_),
            (c"ping", ping),
            (c"settings", settings),
            (c"calls", calls),
            (c"server", server),
            (c"stop_server", stop_server),
        ];
    };
}
pub(super) use shared_functions;
