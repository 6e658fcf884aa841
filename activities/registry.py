"""The functions that the kinds' declarations name. A kind whose steps are all pure has none."""

from collections.abc import Callable
from typing import Any

from activities import (
    credentials,
    keystoneaccount,
    keystoneapplicationcredential,
    keystoneroleassignment,
    keystoneservice,
    keystoneuser,
    mariadbdatabase,
    mariadbdelivery,
    mariadbremoval,
    removal,
)
from activities.context import Functions

_ALL: tuple[Callable[..., Any], ...] = (
    removal.await_consumers,
    removal.release_claims,
    keystoneservice.provision_catalog,
    keystoneaccount.provision_account,
    keystoneaccount.provision_account_credential,
    keystoneaccount.publish_account,
    keystoneaccount.nudge_account,
    keystoneuser.provision_user,
    keystoneuser.deliver_password,
    keystoneuser.request_password,
    keystoneroleassignment.assign_role,
    keystoneroleassignment.spare_shared_role,
    keystoneapplicationcredential.provision_credential,
    keystoneapplicationcredential.deliver_credential,
    keystoneapplicationcredential.renew_login,
    credentials.request_credential,
    mariadbdatabase.provision_database,
    mariadbdelivery.deliver_database,
    mariadbremoval.withdraw_database,
)
FUNCTIONS: Functions = {function.__name__: function for function in _ALL}
