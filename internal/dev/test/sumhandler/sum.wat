;; Adds the changes that concurrent versions made to a decimal integer: x + y - base for two versions.
;; A new key has the base 0, and a delete counts as 0. It fails if the base is unknown, or if a value is not an integer of up to 18 digits.
(module
  (memory (export "memory") 2)
  (data (i32.const 64) "the base is unknown")
  (data (i32.const 96) "a value is not a decimal integer")
  (global $malformed (mut i32) (i32.const 0))
  (func (export "kv_abi_version") (result i32) (i32.const 1))
  (func (export "kv_alloc") (param $n i32) (result i32)
    (select (i32.const 65536) (i32.const 0) (i32.le_u (local.get $n) (i32.const 65536))))
  (func (export "merge_three_way"))

  ;; $number returns the value of version i of the frame, or sets $malformed.
  (func $number (param $f i32) (param $i i32) (result i64)
    (local $version i32) (local $at i32) (local $end i32) (local $negative i32) (local $digit i32) (local $x i64)
    (local.set $version (i32.add (local.get $f) (i32.add (i32.const 64) (i32.mul (local.get $i) (i32.const 32)))))
    (if (i32.and (i32.load offset=24 (local.get $version)) (i32.const 1)) (then (return (i64.const 0))))
    (local.set $at (i32.load offset=16 (local.get $version)))
    (local.set $end (i32.add (local.get $at) (i32.load offset=20 (local.get $version))))
    (if (i32.lt_u (local.get $at) (local.get $end))
      (then (local.set $negative (i32.eq (i32.load8_u (local.get $at)) (i32.const 0x2d)))))
    (local.set $at (i32.add (local.get $at) (local.get $negative)))
    (if (i32.ge_u (i32.sub (i32.sub (local.get $end) (local.get $at)) (i32.const 1)) (i32.const 18))
      (then (global.set $malformed (i32.const 1)) (return (i64.const 0))))
    (loop $digits
      (local.set $digit (i32.sub (i32.load8_u (local.get $at)) (i32.const 0x30)))
      (if (i32.gt_u (local.get $digit) (i32.const 9)) (then (global.set $malformed (i32.const 1))))
      (local.set $x (i64.add (i64.mul (local.get $x) (i64.const 10)) (i64.extend_i32_u (local.get $digit))))
      (br_if $digits (i32.lt_u (local.tee $at (i32.add (local.get $at) (i32.const 1))) (local.get $end))))
    (select (i64.sub (i64.const 0) (local.get $x)) (local.get $x) (local.get $negative)))

  ;; $set answers SET with x in decimal, which it writes backwards from address 64.
  (func $set (param $f i32) (param $x i64) (result i32)
    (local $at i32) (local $rest i64)
    (local.set $at (i32.const 64))
    (local.set $rest (select (i64.sub (i64.const 0) (local.get $x)) (local.get $x) (i64.lt_s (local.get $x) (i64.const 0))))
    (loop $digits
      (local.set $at (i32.sub (local.get $at) (i32.const 1)))
      (i64.store8 (local.get $at) (i64.add (i64.const 0x30) (i64.rem_u (local.get $rest) (i64.const 10))))
      (br_if $digits (i64.ne (local.tee $rest (i64.div_u (local.get $rest) (i64.const 10))) (i64.const 0))))
    (if (i64.lt_s (local.get $x) (i64.const 0))
      (then (i32.store8 (local.tee $at (i32.sub (local.get $at) (i32.const 1))) (i32.const 0x2d))))
    (i32.store offset=40 (local.get $f) (local.get $at))
    (i32.store offset=44 (local.get $f) (i32.sub (i32.const 64) (local.get $at)))
    (i32.const 1))

  ;; $fail answers ERROR with the n bytes at p.
  (func $fail (param $f i32) (param $p i32) (param $n i32) (result i32)
    (i32.store offset=48 (local.get $f) (local.get $p))
    (i32.store offset=52 (local.get $f) (local.get $n))
    (i32.const -1))

  (func (export "handle_conflict") (param $f i32) (result i32)
    (local $n i32) (local $flags i32) (local $base i64) (local $sum i64)
    (local.set $n (i32.load offset=4 (local.get $f)))
    (local.set $flags (i32.load offset=60 (local.get $f)))
    (if (i32.eqz (i32.and (local.get $flags) (i32.const 3)))
      (then (return (call $fail (local.get $f) (i32.const 64) (i32.const 19)))))
    (if (i32.and (local.get $flags) (i32.const 1))
      (then (local.set $base (call $number (local.get $f) (local.get $n)))))
    (local.set $sum (local.get $base))
    (loop $versions
      (local.set $n (i32.sub (local.get $n) (i32.const 1)))
      (local.set $sum (i64.add (local.get $sum) (i64.sub (call $number (local.get $f) (local.get $n)) (local.get $base))))
      (br_if $versions (local.get $n)))
    (if (global.get $malformed) (then (return (call $fail (local.get $f) (i32.const 96) (i32.const 32)))))
    (call $set (local.get $f) (local.get $sum))))
