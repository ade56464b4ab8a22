;; Parses JSON, as a part of adapter.wat. The engine's own parser copies each name and string byte by byte, and reads each
;; number with long arithmetic. This one leaves only the unusual tokens to it.
;;
;; The text ends with a zero byte, at which every loop stops. A function fails with the value "an exception is pending",
;; whether or not one is.

;; The next byte of the text.
(global $next (mut i32) (i32.const 0))

;; The value of n bytes, or undefined if they are not JSON or nest deeper than 128. The engine then says what is wrong.
(func $parse (param $at i32) (param $n i32) (result i64)
  (local $value i64)
  (global.set $next (local.get $at))
  (local.set $value (call $parse_value (i32.const 0)))
  (drop (call $peek))
  (if (call $is_exception (local.get $value))
    (then (local.set $value (call $get_exception (global.get $context))))
    (else (if (i32.eq (global.get $next) (i32.add (local.get $at) (local.get $n))) (then (return (local.get $value))))))
  (call $free_value (global.get $context) (local.get $value))
  (i64.const 0x300000000))

;; Moves past white space, and returns the next byte.
(func $peek (result i32)
  (local $byte i32)
  (loop $again
    (local.set $byte (i32.load8_u (global.get $next)))
    (if (i32.gt_u (local.get $byte) (i32.const 0x20)) (then (return (local.get $byte))))
    ;; The bits are those of space, carriage return, line feed and tab.
    (if (i32.wrap_i64 (i64.and (i64.shr_u (i64.const 0x100002600) (i64.extend_i32_u (local.get $byte))) (i64.const 1)))
      (then (global.set $next (i32.add (global.get $next) (i32.const 1))) (br $again))))
  (local.get $byte))

;; Moves past a byte, if that comes next, and reports whether it did.
(func $accept (param $byte i32) (result i32)
  (if (i32.ne (i32.load8_u (global.get $next)) (local.get $byte))
    (then (if (i32.ne (call $peek) (local.get $byte)) (then (return (i32.const 0))))))
  (global.set $next (i32.add (global.get $next) (i32.const 1)))
  (i32.const 1))

(func $parse_value (param $depth i32) (result i64)
  (local $byte i32) (local $start i32)
  (local.set $byte (call $peek))
  (local.set $start (global.get $next))
  (if (i32.eq (local.get $byte) (i32.const 0x22)) ;; "
    (then
      (if (i32.eqz (call $pass_string)) (then (return (call $parse_token (local.get $start)))))
      (return (call $new_string (global.get $context)
        (i32.add (local.get $start) (i32.const 1)) (i32.sub (i32.sub (global.get $next) (local.get $start)) (i32.const 2))))))
  (if (i32.ne (i32.and (local.get $byte) (i32.const 0xdf)) (i32.const 0x5b)) ;; neither { nor [
    (then (return (call $parse_scalar))))
  (if (i32.ge_u (local.get $depth) (i32.const 128)) (then (return (i64.const 0x600000000))))
  (global.set $next (i32.add (local.get $start) (i32.const 1)))
  (call $parse_children (i32.add (local.get $byte) (i32.const 2)) (i32.add (local.get $depth) (i32.const 1))))

;; The object or array that has just been opened, up to its closing bracket.
(func $parse_children (param $closing i32) (param $depth i32) (result i64)
  (local $container i64) (local $child i64) (local $name i32) (local $index i32) (local $is_object i32) (local $status i32)
  (local.set $is_object (i32.eq (local.get $closing) (i32.const 0x7d)))
  (local.set $container (if (result i64) (local.get $is_object)
    (then (call $new_object (global.get $context))) (else (call $new_list (global.get $context)))))
  (if (i32.or (call $is_exception (local.get $container)) (call $accept (local.get $closing))) (then (return (local.get $container))))
  (block $failed
    (loop $again
      (local.set $name (if (result i32) (local.get $is_object)
        (then (call $parse_name)) (else (call $index_atom (global.get $context) (local.get $index)))))
      (br_if $failed (i32.eqz (local.get $name)))
      (local.set $child (call $parse_value (local.get $depth)))
      (local.set $status (i32.const -1))
      ;; The flags say configurable, writable and enumerable. An assignment would treat __proto__ specially.
      (if (i32.eqz (call $is_exception (local.get $child)))
        (then (local.set $status (call $define (global.get $context) (local.get $container) (local.get $name) (local.get $child) (i32.const 7)))))
      (call $free_atom (global.get $context) (local.get $name))
      (br_if $failed (i32.lt_s (local.get $status) (i32.const 0)))
      (local.set $index (i32.add (local.get $index) (i32.const 1)))
      (br_if $again (call $accept (i32.const 0x2c)))) ;; ,
    (if (call $accept (local.get $closing)) (then (return (local.get $container)))))
  (call $free_value (global.get $context) (local.get $container))
  (i64.const 0x600000000))

;; Moves past a member's name and its colon. Returns the engine's atom for the name, or 0.
(func $parse_name (result i32)
  (local $start i32) (local $name i32) (local $string i64)
  (if (i32.ne (call $peek) (i32.const 0x22)) (then (return (i32.const 0))))
  (local.set $start (global.get $next))
  (if (call $pass_string)
    (then (local.set $name (call $new_atom (global.get $context)
      (i32.add (local.get $start) (i32.const 1)) (i32.sub (i32.sub (global.get $next) (local.get $start)) (i32.const 2)))))
    (else
      (local.set $string (call $parse_token (local.get $start)))
      (if (call $is_exception (local.get $string)) (then (return (i32.const 0))))
      (local.set $name (call $to_atom (global.get $context) (local.get $string)))
      (call $free_value (global.get $context) (local.get $string))))
  (if (call $accept (i32.const 0x3a)) (then (return (local.get $name)))) ;; :
  (call $free_atom (global.get $context) (local.get $name))
  (i32.const 0))

;; Moves past a string, or to the zero byte. Reports whether it is complete, and has only ASCII without escapes.
(func $pass_string (result i32)
  (local $at i32) (local $byte i32) (local $is_plain i32)
  (local.set $at (global.get $next))
  (local.set $is_plain (i32.const 1))
  (block $end
    (loop $again
      ;; With a sign, a byte beyond ASCII is less than a space.
      (local.set $byte (i32.load8_s (local.tee $at (i32.add (local.get $at) (i32.const 1)))))
      (br_if $end (i32.eq (local.get $byte) (i32.const 0x22)))
      (br_if $again (i32.and (i32.ge_s (local.get $byte) (i32.const 0x20)) (i32.ne (local.get $byte) (i32.const 0x5c))))
      (local.set $is_plain (i32.const 0))
      (if (i32.eq (local.get $byte) (i32.const 0x5c)) ;; \, and what it stands before
        (then (local.set $byte (i32.load8_s (local.tee $at (i32.add (local.get $at) (i32.const 1)))))))
      (br_if $again (local.get $byte))))
  (global.set $next (i32.add (local.get $at) (i32.ne (local.get $byte) (i32.const 0))))
  (local.get $is_plain))

;; A number, true, false or null. In a number such as -19.90, up to 15 digits and their power of ten are exact in a double,
;; so their quotient is correctly rounded (Clinger, "How to read floating point numbers accurately", 1990).
(func $parse_scalar (result i64)
  (local $start i32) (local $first i32) (local $point i32) (local $at i32) (local $byte i32) (local $digit i32)
  (local $digits i64) (local $scale i64) (local $is_unusual i32)
  (local.set $start (global.get $next))
  (local.set $first (i32.add (local.get $start) (i32.eq (i32.load8_u (local.get $start)) (i32.const 0x2d)))) ;; -
  (local.set $at (local.get $first))
  (local.set $scale (select (i64.const 1) (i64.const -1) (i32.eq (local.get $first) (local.get $start))))
  (block $end
    (loop $again
      (local.set $byte (i32.load8_u (local.get $at)))
      (local.set $digit (i32.sub (local.get $byte) (i32.const 0x30)))
      (if (i32.le_u (local.get $digit) (i32.const 9))
        (then
          (local.set $digits (i64.add (i64.mul (local.get $digits) (i64.const 10)) (i64.extend_i32_u (local.get $digit))))
          (if (local.get $point) (then (local.set $scale (i64.mul (local.get $scale) (i64.const 10))))))
        (else
          ;; White space, a comma or a closing bracket ends the token.
          (br_if $end (i32.or (i32.le_u (local.get $byte) (i32.const 0x20)) (i32.eq (local.get $byte) (i32.const 0x2c))))
          (br_if $end (i32.eq (i32.and (local.get $byte) (i32.const 0xdf)) (i32.const 0x5d)))
          (if (i32.and (i32.eq (local.get $byte) (i32.const 0x2e)) (i32.eqz (local.get $point))) ;; .
            (then (local.set $point (local.get $at)))
            (else (local.set $is_unusual (i32.const 1))))))
      (local.set $at (i32.add (local.get $at) (i32.const 1)))
      (br $again)))
  (global.set $next (local.get $at))
  (if (i32.eqz (local.get $point)) (then (local.set $point (local.get $at))))
  (block $unusual
    (br_if $unusual (local.get $is_unusual))
    (br_if $unusual (i32.gt_u (i32.sub (local.get $at) (local.get $first)) (i32.const 15)))
    (br_if $unusual (i32.eq (local.get $point) (local.get $first))) ;; .5
    (br_if $unusual (i32.eq (i32.add (local.get $point) (i32.const 1)) (local.get $at))) ;; 5.
    (br_if $unusual (i32.and (i32.eq (i32.load8_u (local.get $first)) (i32.const 0x30)) ;; 05
      (i32.gt_u (i32.sub (local.get $point) (local.get $first)) (i32.const 1))))
    (return (call $new_number (global.get $context) (f64.div (f64.convert_i64_s (local.get $digits)) (f64.convert_i64_s (local.get $scale))))))
  (call $parse_token (local.get $start)))

;; Has the engine parse the token that has just been passed. It needs a zero byte after it.
(func $parse_token (param $start i32) (result i64)
  (local $after i32) (local $value i64)
  (local.set $after (i32.load8_u (global.get $next)))
  (i32.store8 (global.get $next) (i32.const 0))
  (local.set $value (call $parse_json (global.get $context)
    (local.get $start) (i32.sub (global.get $next) (local.get $start)) (call $name (i32.const @AT_PARSE@))))
  (i32.store8 (global.get $next) (local.get $after))
  (local.get $value))
