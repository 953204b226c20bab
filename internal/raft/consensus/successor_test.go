package consensus

import "testing"

func TestPriorityDoesNotChooseSuccessorThatIsBehind(t *testing.T) {
	c, leader, _ := settled(t)
	preferred, _ := leader.core.Successor(c.now)
	leader.core.peer(preferred).priority = -1
	other, _ := leader.core.Successor(c.now)
	leader.core.peer(preferred).priority = 1
	if to, _ := leader.core.Successor(c.now); to != preferred || other == preferred {
		t.Fatalf("among equals the successor is %d, want %d", to, preferred)
	}
	c.members[preferred].holdAppends = true
	c.put(leader.core.config.ID, "k")
	c.run(heartbeat)
	if to, _ := leader.core.Successor(c.now); to != other {
		t.Errorf("the successor is %d, which lacks a committed entry", to)
	}
}
