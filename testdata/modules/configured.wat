;; Sets its configuration as the value, and reports overlaps: the key is their list, and the first version's origin their
;; number. If that version's time is 0, the list is outside memory.
;;
;; check_config goes by the first byte: "!" rejects with the configuration as the message, "?" without a message, "T"
;; traps, "L" loops, "S" returns an unknown status, and "P" rejects with a message outside memory. Others are accepted,
;; provided that the frame has no versions.
(module
  (memory (export "memory") 2)
  (func (export "kv_abi_version") (result i32) (i32.const 1))
  (func (export "kv_alloc") (param $n i32) (result i32)
    (select (i32.const 65536) (i32.const 0) (i32.le_u (local.get $n) (i32.const 65536))))
  (func (export "handle_conflict") (param $f i32) (result i32)
    (i64.store offset=40 (local.get $f) (i64.load offset=16 (local.get $f)))
    (i64.store offset=48 (local.get $f) (i64.load offset=8 (local.get $f)))
    (i32.store offset=56 (local.get $f) (i32.load offset=72 (local.get $f)))
    (if (i64.eqz (i64.load offset=64 (local.get $f))) (then (i32.store offset=48 (local.get $f) (i32.const -8))))
    (i32.const 1))
  (func (export "check_config") (param $f i32) (result i32) (local $first i32)
    (local.set $first (i32.load8_u (i32.load offset=16 (local.get $f))))
    (if (i32.eq (local.get $first) (i32.const 0x21))
      (then (i64.store offset=48 (local.get $f) (i64.load offset=16 (local.get $f))) (return (i32.const -1))))
    (if (i32.eq (local.get $first) (i32.const 0x3f)) (then (return (i32.const -5))))
    (if (i32.eq (local.get $first) (i32.const 0x54)) (then unreachable))
    (if (i32.eq (local.get $first) (i32.const 0x4c)) (then (loop $forever (br $forever))))
    (if (i32.eq (local.get $first) (i32.const 0x53)) (then (return (i32.const 7))))
    (if (i32.eq (local.get $first) (i32.const 0x50))
      (then (i64.store offset=48 (local.get $f) (i64.const -1)) (return (i32.const -1))))
    (i32.load offset=4 (local.get $f))))
