;; A relay. "NAME REST" sends REST to NAME, and "NAME,OTHER REST" sends it to both. REST may name further receivers.
;; It counts each request that is not empty. Every answer is the count, in 8 little-endian bytes.
(module
  (import "agent" "request" (func $request (param i32 i32) (result i32)))
  (import "agent" "get" (func $get (param i32 i32 i32 i32) (result i32)))
  (import "agent" "set" (func $set (param i32 i32 i32 i32)))
  (import "agent" "send" (func $send (param i32 i32 i32 i32)))
  (import "agent" "answer" (func $answer (param i32 i32)))
  (memory (export "memory") 2)
  ;; 0: the key; 8: the count; 16: the request
  (data (i32.const 0) "count")
  ;; The address of the first such byte from $at on, or $end.
  (func $find (param $byte i32) (param $at i32) (param $end i32) (result i32)
    (block $found
      (loop $next
        (br_if $found (i32.eq (local.get $at) (local.get $end)))
        (br_if $found (i32.eq (i32.load8_u (local.get $at)) (local.get $byte)))
        (local.set $at (i32.add (local.get $at) (i32.const 1)))
        (br $next)))
    (local.get $at))
  (func (export "handle") (local $end i32) (local $space i32) (local $rest i32) (local $name i32) (local $comma i32)
    (drop (call $get (i32.const 0) (i32.const 5) (i32.const 8) (i32.const 8)))
    (local.set $name (i32.const 16))
    (local.set $end (i32.add (local.get $name) (call $request (local.get $name) (i32.const 65536))))
    (if (i32.ne (local.get $name) (local.get $end))
      (then
        (i64.store (i32.const 8) (i64.add (i64.load (i32.const 8)) (i64.const 1)))
        (call $set (i32.const 0) (i32.const 5) (i32.const 8) (i32.const 8))))
    (call $answer (i32.const 8) (i32.const 8))
    (local.set $space (call $find (i32.const 32) (local.get $name) (local.get $end)))
    (if (i32.eq (local.get $space) (local.get $end)) (then (return)))
    (local.set $rest (i32.add (local.get $space) (i32.const 1)))
    (loop $each
      (local.set $comma (call $find (i32.const 44) (local.get $name) (local.get $space)))
      (call $send (local.get $name) (i32.sub (local.get $comma) (local.get $name))
        (local.get $rest) (i32.sub (local.get $end) (local.get $rest)))
      (local.set $name (i32.add (local.get $comma) (i32.const 1)))
      (br_if $each (i32.ne (local.get $comma) (local.get $space))))))
