;; A register: the commands "set VALUE" and "unset", and a query that replies with the value. It works on the call's first key, whose record is
;; at offset 64 of the frame.
(module
  (memory (export "memory") 2)
  (data (i32.const 0) "ok")
  (data (i32.const 16) "the argument must be set VALUE or unset")
  (data (i32.const 64) "the plugin has no conflict handler")

  (func (export "kv_abi_version") (result i32) (i32.const 1))

  ;; The host's buffer: the 64 KiB at 65536, or new pages for a larger frame. If growing fails, 0 refuses the frame.
  (func (export "kv_alloc") (param $n i32) (result i32)
    (local $page i32)
    (if (i32.le_u (local.get $n) (i32.const 65536)) (then (return (i32.const 65536))))
    (local.set $page (memory.grow (i32.shr_u (i32.add (local.get $n) (i32.const 65535)) (i32.const 16))))
    (select (i32.const 0) (i32.shl (local.get $page) (i32.const 16)) (i32.eq (local.get $page) (i32.const -1))))

  ;; Stores the address and length of a reply or a reason in the frame, and returns the status.
  (func $answer (param $frame i32) (param $status i32) (param $text i32) (param $length i32) (result i32)
    (i32.store offset=48 (local.get $frame) (local.get $text))
    (i32.store offset=52 (local.get $frame) (local.get $length))
    (local.get $status))

  ;; Every module must export this. Without a handler it answers with an error.
  (func (export "handle_conflict") (param $frame i32) (result i32)
    (call $answer (local.get $frame) (i32.const -1) (i32.const 64) (i32.const 34)))

  (func (export "command") (param $frame i32) (result i32)
    (local $arg i32) (local $length i32)
    (local.set $arg (i32.load offset=16 (local.get $frame)))
    (local.set $length (i32.load offset=20 (local.get $frame)))
    (block $unknown
      (br_if $unknown (i32.lt_u (local.get $length) (i32.const 4)))
      ;; 0x20746573 is "set ". The record gets the rest of the argument as its value, and action 1.
      (if (i32.eq (i32.load (local.get $arg)) (i32.const 0x20746573))
        (then
          (i32.store offset=72 (local.get $frame) (i32.add (local.get $arg) (i32.const 4)))
          (i32.store offset=76 (local.get $frame) (i32.sub (local.get $length) (i32.const 4)))
          (i32.store offset=84 (local.get $frame) (i32.const 1))
          (return (call $answer (local.get $frame) (i32.const 0) (i32.const 0) (i32.const 2)))))
      ;; 0x65736e75 is "unse", and 0x74 is "t". The record gets action 2.
      (br_if $unknown (i32.ne (local.get $length) (i32.const 5)))
      (br_if $unknown (i32.ne (i32.load (local.get $arg)) (i32.const 0x65736e75)))
      (br_if $unknown (i32.ne (i32.load8_u offset=4 (local.get $arg)) (i32.const 0x74)))
      (i32.store offset=84 (local.get $frame) (i32.const 2))
      (return (call $answer (local.get $frame) (i32.const 0) (i32.const 0) (i32.const 2))))
    (call $answer (local.get $frame) (i32.const -1) (i32.const 16) (i32.const 39)))

  (func (export "query") (param $frame i32) (result i32)
    (call $answer (local.get $frame) (i32.const 0) (i32.load offset=72 (local.get $frame)) (i32.load offset=76 (local.get $frame)))))
