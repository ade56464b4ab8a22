;; Was built in Rust with a crate that expects a browser.
(module
  (import "__wbindgen_placeholder__" "__wbindgen_describe" (func (param i32)))
  (memory (export "memory") 2)
  (func (export "kv_abi_version") (result i32) (i32.const 1))
  (func (export "kv_alloc") (param $n i32) (result i32)
    (select (i32.const 65536) (i32.const 0) (i32.le_u (local.get $n) (i32.const 65536))))
  (func (export "handle_conflict") (param i32) (result i32) (i32.const 0))
)
