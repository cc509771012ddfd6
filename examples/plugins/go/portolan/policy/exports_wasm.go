package policy

import (
	"encoding/json"

	"portolan/internal/abi"
)

//go:wasmexport portolan:migration/policy@0.3.0#describe
func describe() uint32 {
	return abi.Lower(plugin().Describe())
}

//go:wasmexport portolan:migration/policy@0.3.0#validate
func validate(a, b uint32) uint32 {
	return answer(abi.Argument[[]byte](a, b), func() (struct{}, error) { return struct{}{}, nil })
}

//go:wasmexport portolan:migration/policy@0.3.0#propose
func propose(address uint32) uint32 {
	arguments := abi.Lift[struct {
		Snapshot Snapshot
		Settings []byte
		Budget   Budget
	}](address)
	return answer(arguments.Settings, func() (Plan, error) {
		return plugin().Propose(arguments.Snapshot, arguments.Budget)
	})
}

// failure is the variant error, whose cases are invalid and unusable.
type failure struct {
	isUnusable bool
	text       string
}

func answer[T any](settings []byte, method func() (T, error)) uint32 {
	err := json.Unmarshal(settings, plugin())
	if err == nil {
		err = plugin().Validate()
	}
	if err != nil {
		return abi.Lower(abi.Result[T, failure]{Err: &failure{text: err.Error()}})
	}
	value, err := method()
	if err != nil {
		return abi.Lower(abi.Result[T, failure]{Err: &failure{isUnusable: true, text: err.Error()}})
	}
	return abi.Lower(abi.Result[T, failure]{OK: &value})
}

func plugin() Policy {
	if registered == nil {
		panic("call policy.Register in an init function: main does not run")
	}
	return registered
}
