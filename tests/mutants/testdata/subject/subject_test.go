// Package subject has a test for each way in which a test can end.
package subject

import (
	"testing"
	"time"
)

func TestPasses(*testing.T)  {}
func TestFails(t *testing.T) { t.Error("two holders") }
func TestSkips(t *testing.T) { t.Skip("no server") }
func TestHangs(*testing.T)   { time.Sleep(time.Hour) }

func TestCrashes(*testing.T) {
	go panic("in a timer")
	time.Sleep(time.Hour)
}
