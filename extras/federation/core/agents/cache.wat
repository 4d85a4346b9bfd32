;; A cache of 256 slots. "KEY=VALUE" stores a value. "KEY" answers with the value, or with nothing.
;; The hash of a key chooses its slot, and a new key evicts the old one.
(module
  (import "agent" "request" (func $request (param i32 i32) (result i32)))
  (import "agent" "get" (func $get (param i32 i32 i32 i32) (result i32)))
  (import "agent" "set" (func $set (param i32 i32 i32 i32)))
  (import "agent" "answer" (func $answer (param i32 i32)))
  (memory (export "memory") 3)
  ;; 0: the request; 65536: the slot's "KEY=VALUE"; 131072: the slot's number
  (func (export "handle") (local $length i32) (local $key i32) (local $hash i32) (local $stored i32) (local $at i32)
    (local.set $length (call $request (i32.const 0) (i32.const 65536)))
    (block $end
      (loop $next
        (br_if $end (i32.eq (local.get $key) (local.get $length)))
        (br_if $end (i32.eq (i32.load8_u (local.get $key)) (i32.const 61)))
        (local.set $hash (i32.add (i32.mul (local.get $hash) (i32.const 31)) (i32.load8_u (local.get $key))))
        (local.set $key (i32.add (local.get $key) (i32.const 1)))
        (br $next)))
    (i32.store8 (i32.const 131072) (local.get $hash))
    (if (i32.lt_u (local.get $key) (local.get $length))
      (then (call $set (i32.const 131072) (i32.const 1) (i32.const 0) (local.get $length)) (return)))
    (local.set $stored (call $get (i32.const 131072) (i32.const 1) (i32.const 65536) (i32.const 65536)))
    (if (i32.le_s (local.get $stored) (local.get $key)) (then (return)))
    ;; Compare "KEY=" with the start of the slot.
    (i32.store8 (local.get $key) (i32.const 61))
    (loop $compare
      (if (i32.ne (i32.load8_u (local.get $at)) (i32.load8_u offset=65536 (local.get $at))) (then (return)))
      (local.set $at (i32.add (local.get $at) (i32.const 1)))
      (br_if $compare (i32.le_u (local.get $at) (local.get $key))))
    (call $answer (i32.add (i32.const 65536) (local.get $at)) (i32.sub (local.get $stored) (local.get $at)))))
