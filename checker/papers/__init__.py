"""The `System` and `Presenter` of the published publish/subscribe protocols."""
