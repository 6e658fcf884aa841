"""The functions that the kinds' declarations name. A kind whose steps are all pure has none."""

from collections.abc import Callable
from typing import Any

from activities import keystoneaccount, keystoneservice, mariadbdatabase, mariadbdelivery, mariadbremoval, removal
from activities.context import Functions

_ALL: tuple[Callable[..., Any], ...] = (
    removal.release_claims,
    keystoneservice.provision_catalog,
    keystoneaccount.provision_account,
    keystoneaccount.publish_account,
    keystoneaccount.nudge_account,
    mariadbdatabase.provision_database,
    mariadbdelivery.deliver_database,
    mariadbremoval.withdraw_database,
)
FUNCTIONS: Functions = {function.__name__: function for function in _ALL}
