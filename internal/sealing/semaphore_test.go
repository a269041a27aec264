package sealing

import (
	"runtime"
	"testing"
)

func (t *semaphore) counts() (running, waiting int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.running, len(t.waiting)
}

// Each bit of an order says whether a call arrives or ends next.
func TestSemaphoreAdmitsCallsInEveryOrder(t *testing.T) {
	const steps, size = 8, 2
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(size))
	for order := range 1 << steps {
		limit, admitted := semaphore{}, make(chan int, steps)
		var arrived, started, ended int
		for step := 0; step < steps || ended < arrived; step++ {
			if order>>step&1 == 1 {
				_, before := limit.counts()
				go func(call int) {
					limit.acquire()
					admitted <- call
				}(arrived)
				arrived++
				for waiting := before; waiting == before && len(admitted) == 0; _, waiting = limit.counts() {
					runtime.Gosched()
				}
			} else if ended < arrived {
				limit.release()
				ended++
			}
			open := arrived - ended
			if running, waiting := limit.counts(); running != min(open, size) || waiting != open-running {
				t.Fatalf("order %b, step %d: of %d calls, %d run and %d wait", order, step, open, running, waiting)
			}
			for ; started < min(arrived, ended+size); started++ {
				if call := <-admitted; call != started {
					t.Fatalf("order %b: call %d overtakes call %d", order, call, started)
				}
			}
		}
	}
}
