;; The newest version wins.
(module
  (memory (export "memory") 2)
  (data (i32.const 16) "the values have more than 32 MiB in all: resolve the conflict by hand")
  (func (export "kv_abi_version") (result i32) (i32.const 1))

  ;; The host's buffer is the 64 KiB at 1024. A larger frame gets new pages, or 0 at the memory limit.
  (func (export "kv_alloc") (param $n i32) (result i32)
    (local $page i32)
    (if (i32.le_u (local.get $n) (i32.const 65536)) (then (return (i32.const 1024))))
    (local.set $page (memory.grow (i32.add (i32.shr_u (i32.sub (local.get $n) (i32.const 1)) (i32.const 16)) (i32.const 1))))
    (select (i32.const 0) (i32.shl (local.get $page) (i32.const 16)) (i32.eq (local.get $page) (i32.const -1))))

  ;; The bytes of all values. The base, if bit 0 of the flags says that there is one, follows the n versions.
  (func $size (param $frame i32) (result i32)
    (local $i i32) (local $bytes i32)
    (local.set $i (i32.add (i32.load offset=4 (local.get $frame)) (i32.and (i32.load offset=60 (local.get $frame)) (i32.const 1))))
    (loop $next
      (local.set $i (i32.sub (local.get $i) (i32.const 1)))
      (local.set $bytes (i32.add (local.get $bytes) (i32.load offset=84 (i32.add (local.get $frame) (i32.shl (local.get $i) (i32.const 5))))))
      (br_if $next (local.get $i)))
    (local.get $bytes))

  (func (export "handle_conflict") (param $frame i32) (result i32)
    ;; Like every built-in handler, it refuses more than 32 MiB. The frame's own size, at 0, is quicker to rule that out.
    (if (i32.gt_u (i32.load (local.get $frame)) (i32.const 0x2000000))
      (then
        (if (i32.gt_u (call $size (local.get $frame)) (i32.const 0x2000000))
          (then
            (i32.store offset=48 (local.get $frame) (i32.const 16))
            (i32.store offset=52 (local.get $frame) (i32.const 69))
            (return (i32.const -1))))))
    ;; aux = n - 1, status PICK.
    (i32.store offset=56 (local.get $frame)
      (i32.sub (i32.load offset=4 (local.get $frame)) (i32.const 1)))
    (i32.const 3)))
