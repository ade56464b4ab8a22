;; A handler that uses the names of the functions for something else.
(module
  (memory (export "memory") 2)
  (global (export "query") i32 (i32.const 0))
  (func (export "kv_abi_version") (result i32) (i32.const 1))
  (func (export "kv_alloc") (param i32) (result i32) (i32.const 1024))
  (func (export "handle_conflict") (param i32) (result i32) (i32.const 0))
  (func (export "command") (param i64)))
