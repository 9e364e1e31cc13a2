package grpc_test

import (
	"math"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/holt-project/holt/agent/grpc"
)

// These have some fields of messages that the protobuf library knows.
type (
	timestamp struct {
		Seconds int64 `proto:"1"`
		Nanos   int32 `proto:"2"`
	}
	value struct {
		Text *string     `proto:"3"`
		Flag *bool       `proto:"4"`
		List *grpc.Empty `proto:"6"`
	}
	object struct {
		Fields map[string]value `proto:"1"`
	}
	location struct {
		Path     []int32  `proto:"1"` // packed
		Comments []string `proto:"6"`
	}
	locations struct {
		All []*location `proto:"1"`
	}
	blob struct {
		Data []byte `proto:"1"`
	}
)

func agrees[Ours any](t *testing.T, ours Ours, theirs proto.Message) {
	t.Helper()
	data, err := grpc.Marshal(ours)
	read := theirs.ProtoReflect().New().Interface()
	if err != nil || proto.Unmarshal(data, read) != nil || !proto.Equal(read, theirs) {
		t.Errorf("the library reads %+v as %v (%v)", ours, read, err)
	}
	data, _ = proto.Marshal(theirs)
	var got Ours
	if err := grpc.Unmarshal(data, &got); err != nil || !cmp.Equal(got, ours) {
		t.Errorf("%v is read as %+v (%v)", theirs, got, err)
	}
}

func TestMessagesAgreeWithTheProtobufLibrary(t *testing.T) {
	agrees(t, timestamp{}, &timestamppb.Timestamp{})
	agrees(t, timestamp{math.MinInt64, -1}, &timestamppb.Timestamp{Seconds: math.MinInt64, Nanos: -1})
	agrees(t, blob{[]byte{0, 255}}, wrapperspb.Bytes([]byte{0, 255}))
	agrees(t, object{map[string]value{"": {Text: new("")}, "ä": {Flag: new(false)}, "list": {List: &grpc.Empty{}}}},
		&structpb.Struct{Fields: map[string]*structpb.Value{
			"": structpb.NewStringValue(""), "ä": structpb.NewBoolValue(false), "list": structpb.NewListValue(&structpb.ListValue{})}})
	agrees(t, locations{[]*location{{}, {[]int32{0, -3, 300}, []string{"", "b"}}}},
		&descriptorpb.SourceCodeInfo{Location: []*descriptorpb.SourceCodeInfo_Location{
			{}, {Path: []int32{0, -3, 300}, LeadingDetachedComments: []string{"", "b"}}}})
}

func TestUnknownFieldsAreSkipped(t *testing.T) {
	data, _ := proto.Marshal(&structpb.Struct{Fields: map[string]*structpb.Value{"n": structpb.NewNumberValue(1.5)}})
	var got object
	if err := grpc.Unmarshal(data, &got); err != nil || !cmp.Equal(got, object{map[string]value{"n": {}}}) {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestBadMessagesAreRefused(t *testing.T) {
	for name, data := range map[string]string{
		"cut off": "\x1a\x05ab", "no UTF-8": "\x1a\x01\xff", "a number for a string": "\x18\x01", "a string for a bool": "\x22\x00",
	} {
		if err := grpc.Unmarshal([]byte(data), new(value)); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
	if _, err := grpc.Marshal(value{Text: new("\xff")}); err == nil {
		t.Error("a string that is not UTF-8 was encoded")
	}
}

// FuzzUnmarshal checks that a message that was read survives another round.
func FuzzUnmarshal(f *testing.F) {
	type all struct {
		Object    object            `proto:"1"`
		Locations locations         `proto:"2"`
		Times     []timestamp       `proto:"3"`
		Blobs     map[string]*blob  `proto:"4"`
		Labels    map[string]string `proto:"5"`
		Count     uint32            `proto:"6"`
	}
	seed, _ := grpc.Marshal(all{object{map[string]value{"a": {Flag: new(true)}}}, locations{[]*location{{Path: []int32{1}}}},
		[]timestamp{{1, 2}}, map[string]*blob{"b": {[]byte("c")}}, map[string]string{"d": "e"}, 7})
	f.Add(seed)
	f.Fuzz(func(t *testing.T, data []byte) {
		var first, second all
		if grpc.Unmarshal(data, &first) != nil {
			return
		}
		data, err := grpc.Marshal(first)
		if err != nil || grpc.Unmarshal(data, &second) != nil || !cmp.Equal(first, second, cmpopts.EquateEmpty()) {
			t.Fatalf("%+v became %+v (%v)", first, second, err)
		}
	})
}
