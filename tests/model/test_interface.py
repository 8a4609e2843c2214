"""The renamed fields of the model interface keep their released names as aliases."""

from dataclasses import replace

from roamcheck.model.interface import Disabled, Predicate, Property, PropertyKind


def test_renamed_model_fields_keep_their_old_names_as_keywords_and_attributes():
    prop = Property("p", scope=PropertyKind.RUN, predicates=(), decisive=False)
    assert (prop.kind, prop.required) == (prop.scope, prop.decisive) == (PropertyKind.RUN, False)
    assert replace(prop, decisive=True).required
    assert Disabled("guard", for_good=True).permanent
    assert Predicate((0,), lambda _: None, wordwise=True).per_message
