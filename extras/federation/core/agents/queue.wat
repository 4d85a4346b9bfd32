;; A queue of jobs. "+JOB" adds a job. "-" takes the oldest job and answers with it, or with nothing.
;; The answer to "+JOB" and to any other request is the number of waiting jobs, in 8 little-endian bytes.
(module
  (import "agent" "request" (func $request (param i32 i32) (result i32)))
  (import "agent" "get" (func $get (param i32 i32 i32 i32) (result i32)))
  (import "agent" "set" (func $set (param i32 i32 i32 i32)))
  (import "agent" "delete" (func $delete (param i32 i32)))
  (import "agent" "answer" (func $answer (param i32 i32)))
  (memory (export "memory") 2)
  ;; 0: a key; 8: the number of the oldest job; 16: that of the next; 24: their difference; 32: the request or a job.
  ;; A job's number is its key.
  (data (i32.const 0) "ends")
  (func $advance (param $end i32)
    (i64.store (local.get $end) (i64.add (i64.load (local.get $end)) (i64.const 1)))
    (call $set (i32.const 0) (i32.const 4) (i32.const 8) (i32.const 16)))
  (func (export "handle") (local $length i32)
    (drop (call $get (i32.const 0) (i32.const 4) (i32.const 8) (i32.const 16)))
    (local.set $length (call $request (i32.const 32) (i32.const 65536)))
    (if (i32.eq (i32.load8_u (i32.const 32)) (i32.const 45))
      (then
        (if (i64.ne (i64.load (i32.const 8)) (i64.load (i32.const 16)))
          (then
            (call $answer (i32.const 32) (call $get (i32.const 8) (i32.const 8) (i32.const 32) (i32.const 65536)))
            (call $delete (i32.const 8) (i32.const 8))
            (call $advance (i32.const 8))))
        (return)))
    (if (i32.eq (i32.load8_u (i32.const 32)) (i32.const 43))
      (then
        (call $set (i32.const 16) (i32.const 8) (i32.const 33) (i32.sub (local.get $length) (i32.const 1)))
        (call $advance (i32.const 16))))
    (i64.store (i32.const 24) (i64.sub (i64.load (i32.const 16)) (i64.load (i32.const 8))))
    (call $answer (i32.const 24) (i32.const 8))))
