;; Shows the limits of a call. It sets the number of its memory's pages as the value, in four bytes, after doing what
;; the first byte of the key says: "g" grows the memory as far as it can, "l" loops forever, "s" loops once for each byte
;; of the frame, and "w" writes to the log. The query grows the memory likewise, and replies with the number of pages.
(module
  (import "kvnode" "log" (func $log (param i32 i32 i32)))
  (memory (export "memory") 1)
  (data (i32.const 16) "running")
  (func (export "kv_abi_version") (result i32) (i32.const 1))
  (func (export "kv_alloc") (param $n i32) (result i32) (local $page i32)
    (local.set $page (memory.grow (i32.shr_u (local.get $n) (i32.const 16))))
    (select (i32.shl (local.get $page) (i32.const 16)) (i32.const 0) (i32.ge_s (local.get $page) (i32.const 0))))
  (func $exhaust (loop $more (br_if $more (i32.ge_s (memory.grow (i32.const 1)) (i32.const 0)))))
  ;; $pages returns the pointer and length of the number of pages.
  (func $pages (result i64) (i32.store (i32.const 8) (memory.size)) (i64.const 0x400000008))
  (func (export "handle_conflict") (param $f i32) (result i32) (local $first i32) (local $left i32)
    (local.set $first (i32.load8_u (i32.load offset=8 (local.get $f))))
    (if (i32.eq (local.get $first) (i32.const 0x67)) (then (call $exhaust)))
    (if (i32.eq (local.get $first) (i32.const 0x6c)) (then (loop $forever (br $forever))))
    (if (i32.eq (local.get $first) (i32.const 0x73))
      (then
        (local.set $left (i32.load (local.get $f)))
        (loop $next (br_if $next (local.tee $left (i32.sub (local.get $left) (i32.const 1)))))))
    (if (i32.eq (local.get $first) (i32.const 0x77)) (then (call $log (i32.const 1) (i32.const 16) (i32.const 7))))
    (i64.store offset=40 (local.get $f) (call $pages))
    (i32.const 1))
  (func (export "query") (param $f i32) (result i32)
    (call $exhaust)
    (i64.store offset=48 (local.get $f) (call $pages))
    (i32.const 0)))
