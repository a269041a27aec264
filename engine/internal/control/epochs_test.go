package control

import (
	"math"
	"reflect"
	"testing"

	"github.com/millrace/millrace/codec"
)

func TestEpochsRoundTrip(t *testing.T) {
	for _, want := range []Epochs{
		{},
		{
			Own: DiskEpoch{Number: 7, Life: math.MaxUint32}, Start: 5, Yours: DiskEpoch{Number: math.MaxUint32, Life: 3},
			Membership: codec.LogID{Leader: codec.LeaderID{Term: 2, Node: 1}, Index: 9}, Voters: []codec.NodeID{1, 4},
		},
	} {
		_, packet := want.encode(1)
		if got := Decode(&packet); !Is(&packet.Message) || !reflect.DeepEqual(got, want) {
			t.Errorf("decoded %+v, want %+v", got, want)
		}
	}
	_, packet := Epochs{}.encode(1)
	packet.Data = codec.SealData(append(dataHeader(), 1, 2, 3))
	if got := Decode(&packet); got != nil {
		t.Errorf("a part of a node ID is decoded as %+v", got)
	}
}
