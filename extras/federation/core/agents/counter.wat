;; A counter. A request of 8 bytes adds that number, an empty one adds nothing, and any other traps.
;; Every answer is the count. Numbers are little-endian.
(module
  (import "agent" "request" (func $request (param i32 i32) (result i32)))
  (import "agent" "get" (func $get (param i32 i32 i32 i32) (result i32)))
  (import "agent" "set" (func $set (param i32 i32 i32 i32)))
  (import "agent" "answer" (func $answer (param i32 i32)))
  (memory (export "memory") 1)
  ;; 0: the key; 8: the count; 16: the request
  (data (i32.const 0) "count")
  (func (export "handle") (local $length i32)
    (drop (call $get (i32.const 0) (i32.const 5) (i32.const 8) (i32.const 8)))
    (if (local.tee $length (call $request (i32.const 16) (i32.const 8)))
      (then
        (if (i32.ne (local.get $length) (i32.const 8)) (then unreachable))
        (i64.store (i32.const 8) (i64.add (i64.load (i32.const 8)) (i64.load (i32.const 16))))
        (call $set (i32.const 0) (i32.const 5) (i32.const 8) (i32.const 8))))
    (call $answer (i32.const 8) (i32.const 8))))
